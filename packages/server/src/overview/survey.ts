/** Asks all members for a report, with few requests in flight, and without waiting long for any of them. */
import type { MemberApi, MemberId } from "@kvorum/core";

export const IN_FLIGHT_MAX = 32;

export interface Inquiry {
  readonly member: MemberId;
  readonly question: string;
  /** How long the round waits for the answer. */
  readonly waitMs: number;
  /** Also gets an answer that comes after its round has ended. Null if none will come. */
  readonly take: (answer: string | null) => void;
}

export class Survey {
  readonly #reports: MemberApi["reports"];
  readonly #arm: () => void;
  /** The members that owe an answer. They are not asked again, so that a slow member collects no backlog. */
  readonly #owing = new Set<MemberId>();

  /** `arm` schedules the end of the turn, which sends the member's messages. */
  constructor(reports: MemberApi["reports"], arm: () => void) {
    this.#reports = reports;
    this.#arm = arm;
  }

  async round(inquiries: readonly Inquiry[]): Promise<void> {
    const queue = inquiries.filter(({ member }) => !this.#owing.has(member)).values();
    const work = async (): Promise<void> => {
      for (const inquiry of queue) await this.#ask(inquiry);
    };
    await Promise.all(Array.from({ length: IN_FLIGHT_MAX }, work));
  }

  #ask({ member, question, waitMs, take }: Inquiry): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, waitMs).unref();
      this.#owing.add(member);
      this.#reports.ask(member, question, (answer) => {
        this.#owing.delete(member);
        clearTimeout(timer);
        take(answer);
        resolve();
      });
      this.#arm();
    });
  }
}

/** Gives all callers the result of one run of `make`, until that is older than they accept. Nothing runs without a caller. */
export class Shared<T> {
  readonly #make: () => Promise<T>;
  #result: Promise<T> | null = null;
  /** Infinity while `make` runs. */
  #madeMs = 0;

  constructor(make: () => Promise<T>) {
    this.#make = make;
  }

  get(ageMsMax: number): Promise<T> {
    if (this.#result === null || performance.now() - this.#madeMs >= ageMsMax) {
      this.#madeMs = Infinity;
      this.#result = this.#make().finally(() => (this.#madeMs = performance.now()));
    }
    return this.#result;
  }
}
