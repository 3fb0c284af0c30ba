/** The part of rocksdb-native 3.18.1 that we use; it ships no types of its own. */
declare module "rocksdb-native" {
  class RocksDB {
    constructor(path: string, options?: RocksDB.Options);
    ready(): Promise<void>;
    read(options: { readonly capacity: number }): RocksDB.ReadBatch;
    write(options: { readonly capacity: number }): RocksDB.WriteBatch;
    iterator(
      range: { readonly gte?: Uint8Array; readonly gt?: Uint8Array; readonly lt: Uint8Array },
      options: { readonly limit: number; readonly capacity: number },
    ): RocksDB.RowIterator;
    flush(): Promise<void>;
    approximateSize(from: Uint8Array, to: Uint8Array): Promise<number>;
    /** Compacts a key range, or the whole database unless both ends are given. */
    compactRange(from?: Uint8Array, to?: Uint8Array): Promise<void>;
    /** Compacts from a key to the end of the database. */
    compactRange(from: Uint8Array, options: { readonly bottommostLevelCompaction: number }): Promise<void>;
    /** The write-ahead log of the current write buffer. */
    currentWalFile(): Promise<{ readonly size: number }>;
    /** Runs on the calling thread, although it returns a promise. */
    getProperty(name: string): Promise<string | undefined>;
    close(): Promise<void>;
  }

  namespace RocksDB {
    interface Row {
      readonly key: Uint8Array;
      readonly value: Uint8Array;
    }

    /** A stream of rows (streamx). */
    interface RowIterator {
      on(event: "data", listener: (row: Row) => void): this;
      on(event: "error", listener: (error: Error) => void): this;
      on(event: "close", listener: () => void): this;
    }

    interface ReadBatch {
      get(key: Uint8Array): Promise<Uint8Array | null>;
      /** Submits the queued reads. Results arrive through the promises that `get` returned. */
      tryFlush(): void;
      destroy(): void;
    }

    interface WriteBatch {
      tryPut(key: Uint8Array, value: Uint8Array): void;
      tryDelete(key: Uint8Array): void;
      tryDeleteRange(from: Uint8Array, to: Uint8Array): void;
      /** Applies the batch atomically. The batch can be reused afterward. */
      flush(): Promise<void>;
      destroy(): void;
    }

    interface Options {
      readonly readOnly?: boolean;
      readonly createIfMissing?: boolean;
      readonly maxBackgroundJobs?: number;
      readonly useDirectIOForFlushAndCompaction?: boolean;
      readonly maxOpenFiles?: number;
      readonly tableCacheIndexAndFilterBlocks?: boolean;
      readonly blockCache?: boolean;
      readonly skipStatsUpdateOnOpen?: boolean;
      readonly writeBufferSize?: number;
      readonly maxWriteBufferNumber?: number;
    }
  }

  export = RocksDB;
}
