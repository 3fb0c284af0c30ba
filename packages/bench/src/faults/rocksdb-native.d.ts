/** Types for the part of rocksdb-native 3.18.1 that `member-hooks.ts` uses. The package ships no types. */
declare module "rocksdb-native" {
  class RocksDB {
    ready(): Promise<void>;
    /** Without a range, compacts the whole database. */
    compactRange(): Promise<void>;
  }

  export = RocksDB;
}
