/**
 * Writes JSON log lines, synchronously: lines are rare, and the last one before a crash matters most. A line that
 * cannot be written is dropped and counted, so that a member never waits for its log.
 */
import { writeSync } from "node:fs";
import { pino, type Logger } from "pino";
import type { EventFields, EventLevel, Events } from "@kvorum/core";
import type { LogLevel } from "../config/member-config.ts";
import { RecentEvents } from "./recent-events.ts";

class LineFile {
  readonly #file: number;
  #dropped = 0;

  constructor(file: number) {
    this.#file = file;
  }

  write(line: string): void {
    try {
      writeSync(this.#file, line);
      if (this.#dropped === 0) return;
      const dropped = this.#dropped;
      this.#dropped = 0;
      writeSync(this.#file, `${JSON.stringify({ level: "warn", event: "log-dropped", lines: dropped })}\n`);
    } catch {
      this.#dropped++;
    }
  }
}

export interface LogOptions {
  /** The member's name, on every line. */
  readonly member: string;
  readonly level: LogLevel;
  /** File descriptor to append log lines to. */
  readonly file: number;
  /** Callback that ends the process, called after a fatal line has been written. */
  readonly onFatal: (code: string, text: string) => void;
}

export class Log implements Events {
  readonly recent = new RecentEvents();
  readonly #logger: Logger;
  readonly #unfiltered: Logger;
  readonly #onFatal: (code: string, text: string) => void;

  constructor(options: LogOptions) {
    this.#logger = pino(
      {
        level: options.level,
        base: { member: options.member },
        timestamp: pino.stdTimeFunctions.isoTime,
        formatters: { level: (label: string) => ({ level: label }) },
      },
      new LineFile(options.file),
    );
    // Audit, start and stop events use their own logger, so that they are logged whatever level is configured.
    this.#unfiltered = this.#logger.child({}, { level: "info" });
    this.#onFatal = options.onFatal;
  }

  event(level: EventLevel, name: string, text: string, fields: EventFields): void {
    this.recent.add(level, name, text);
    (name === "audit" ? this.#unfiltered : this.#logger)[level]({ event: name, ...fields }, text);
  }

  lifecycle(name: string, text: string, fields: EventFields): void {
    this.recent.add("info", name, text);
    this.#unfiltered.info({ event: name, ...fields }, text);
  }

  fatal(code: string, text: string): void {
    this.#logger.fatal({ event: "fatal", code }, text);
    this.#onFatal(code, text);
  }
}
