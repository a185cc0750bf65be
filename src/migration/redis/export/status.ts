/** Reports how far Redis is behind. The operator switches when kvraft is quiet, so a silent cluster must never look like a quiet one. */
import { counted } from '../../../base/counted.ts';
import type { Reporter } from '../../../common/reporter.ts';

const CHECK_MS = 100;
/** The interval between reports while nothing changes. */
const REPORT_MS = 10_000;
const LAG_MS_MAX = 2_000;
/** The writers count as stopped after this long. */
const QUIET_MS = 1_000;

/** Times are by `performance.now`. */
export class Status implements Disposable {
  changes = 0;
  /** Redis has all writes that kvraft acknowledged before this time. */
  syncedMs = performance.now();
  /** When the last write was replayed. */
  writtenMs = performance.now();
  /** What keeps Redis from being in sync, or null. */
  fault: string | null = null;
  readonly #reporter: Reporter;
  #timer: NodeJS.Timeout | undefined;
  #reported = { kind: '', atMs: 0 };

  constructor(reporter: Reporter) {
    this.#reporter = reporter;
  }

  get isInSync(): boolean {
    return this.fault === null && performance.now() - this.syncedMs <= LAG_MS_MAX;
  }

  get isSafe(): boolean {
    return this.isInSync && this.syncedMs - this.writtenMs >= QUIET_MS;
  }

  /** Starts the reports. Idempotent. */
  start(): void {
    this.#timer ??= setInterval(() => this.#report(), CHECK_MS);
  }

  fail(fault: string): void {
    this.fault = fault;
    this.#report();
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  #report(): void {
    const [text, atMs] = [this.#text(), performance.now()];
    const kind = text.replaceAll(/\d+/g, '');
    if (kind === this.#reported.kind && atMs - this.#reported.atMs < REPORT_MS) return;
    this.#reported = { kind, atMs };
    const line = `${counted(this.changes, 'change')} copied, ${text}`;
    if (this.isInSync) this.#reporter.info(line);
    else this.#reporter.notice(line);
  }

  #text(): string {
    const seconds = (ms: number): string => `${Math.round(ms / 1_000)} s`;
    const lagMs = performance.now() - this.syncedMs;
    if (!this.isInSync)
      return `NOT in sync for ${seconds(lagMs)}${this.fault === null ? '' : `: ${this.fault}`}`;
    return this.isSafe
      ? `in sync, no writes to kvraft for ${seconds(this.syncedMs - this.writtenMs)}: safe to switch`
      : `in sync, lag ${Math.round(lagMs)} ms`;
  }
}
