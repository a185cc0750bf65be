/*
 * A server cannot answer a probe while a long request blocks its event loop, or that of a peer that it needs for a read. As
 * long as the request makes progress, the server updates the modification times of empty files in its data directory
 * instead, which `kvraft probe` checks.
 */
import { statSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { orNull } from '../../base/or-null.ts';

/** Several marks fall within the timeout of one probe. */
const MARK_EVERY_MS = 500;
/** A readiness check can time out before a peer has announced its stall, so failures count only once they span this long. */
const FAILING_MS_MIN = 5_000;

type Health = 'live' | 'ready';

const markFile = (dataDirectory: string, health: Health): string => join(dataDirectory, `progress.${health}`);

export class ProgressMarker {
  /** Progress keeps a server ready, but does not make one ready that is catching up. */
  #wasReady = false;
  #failingSinceMs = Infinity;
  readonly #directory: string;
  readonly #clock: Clock;
  #markedMs = -Infinity;

  constructor(dataDirectory: string, clock: Clock) {
    this.#directory = dataDirectory;
    this.#clock = clock;
  }

  /** Records the result of a readiness check. */
  checked(isReady: boolean): void {
    const nowMs = this.#clock.monotonicMs();
    this.#failingSinceMs = isReady ? Infinity : Math.min(this.#failingSinceMs, nowMs);
    if (isReady || nowMs - this.#failingSinceMs >= FAILING_MS_MIN) this.#wasReady = isReady;
  }

  /** Call this whenever a long request has made progress. */
  mark(): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#markedMs < MARK_EVERY_MS) return;
    this.#markedMs = nowMs;
    const seconds = this.#clock.wallMs() / 1_000;
    touch(markFile(this.#directory, 'live'), seconds);
    if (this.#wasReady) touch(markFile(this.#directory, 'ready'), seconds);
  }
}

function touch(file: string, seconds: number): void {
  try {
    writeFileSync(file, '', { flag: 'a', mode: 0o600 });
    utimesSync(file, seconds, seconds);
  } catch {
    // The probe then fails, as it does on another machine.
  }
}

/** Whether the server with this data directory on this machine has marked progress since a wall-clock time. */
export function hasProgressedSince(dataDirectory: string, health: Health, sinceMs: number): boolean {
  return orNull(() => statSync(markFile(dataDirectory, health)).mtimeMs >= sinceMs) ?? false;
}
