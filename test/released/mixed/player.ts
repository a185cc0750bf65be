import { appendFileSync } from 'node:fs';
import type { Prng } from '#dist/base/prng.js';
import { formatHistory, HistoryRecorder, type Invocation } from '#dist/verification/linearizability/index.js';
import type { Caller } from './caller.ts';

/** The prefix of all keys that `Player` clients use. */
export const PLAYED = 'played/';
/** All players switch to new keys at this interval of their shared clock, which keeps each key's history short. */
const EPOCH_MS = 2_000;
/** The probability of using an earlier key, which another version may have written. */
const RETURN_CHANCE = 0.1;
const KEYS = 3;
const TTL_MS = 1_000;
/** The number of calls that are buffered before they are written to the history file. */
const RECORDED_MAX = 200;

/** The machine's monotonic clock, which all processes share. */
export const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;

const epochNow = (): number => Math.floor(nowMs() / EPOCH_MS);

export interface PlayerOptions {
  readonly name: string;
  readonly caller: Caller;
  readonly prng: Prng;
  /** The maximum pause between calls. */
  readonly pauseMsMax: number;
  /** The file to which the player appends its history. */
  readonly historyFile: string;
}

/** A client that makes sequential calls on keys that all players share. */
export class Player {
  readonly #options: PlayerOptions;
  /** Rejects if a call fails unexpectedly. */
  readonly ended: Promise<void>;
  #working = true;
  readonly #firstEpoch = epochNow();
  /** The last version seen for each key. */
  readonly #versions = new Map<string, number>();
  /** The keys of calls without a result. The player only reads them, because the checker may try every order of such calls. */
  readonly #doubtfulKeys = new Set<string>();
  /** The number of completed calls. */
  answered = 0;

  constructor(options: PlayerOptions) {
    this.#options = options;
    this.ended = this.#play();
  }

  /** Stops the player after its current call. */
  async stop(): Promise<void> {
    this.#working = false;
    await this.ended;
    await this.#options.caller.close();
  }

  async #play(): Promise<void> {
    const { caller, prng, pauseMsMax, historyFile } = this.#options;
    for (let calls = 0; this.#working;) {
      const recorder = new HistoryRecorder(nowMs);
      const end = calls + RECORDED_MAX;
      try {
        while (this.#working && calls < end) {
          await caller.ready();
          await this.#call(recorder, this.#draw(calls++));
          await new Promise((resolve) => setTimeout(resolve, prng.float() * pauseMsMax));
        }
      } finally {
        appendFileSync(historyFile, [...formatHistory(recorder.history())].join(''));
      }
    }
  }

  async #call(recorder: HistoryRecorder, invocation: Invocation): Promise<void> {
    const { name, caller } = this.#options;
    const recorded = recorder.call(name, invocation);
    try {
      const result = await caller.call(invocation);
      recorded.ok(result);
      if (result.version !== undefined) this.#versions.set(invocation.key, result.version);
      this.answered++;
    } catch (error) {
      recorded.unknown();
      this.#doubtfulKeys.add(invocation.key);
      if (caller.retries) throw error;
    }
  }

  #draw(number: number): Invocation {
    const { name, caller, prng } = this.#options;
    const now = epochNow();
    const epoch = prng.chance(RETURN_CHANCE) ? now - prng.below(now - this.#firstEpoch + 1) : now;
    const kind = caller.kinds[prng.below(caller.kinds.length)] ?? 'getm';
    // Counters have their own key, because other values cannot be incremented.
    const isCount = kind === 'increment' || ((kind === 'getm' || kind === 'delete') && prng.chance(0.2));
    const key = `${PLAYED}${epoch}/${isCount ? 'number' : prng.below(KEYS)}`;
    if (this.#doubtfulKeys.has(key)) return { kind: 'getm', key };
    const value = `${name}.${number};`;
    const version = this.#versions.get(key) ?? 1;
    switch (kind) {
      case 'set':
      case 'cas': {
        const lifetime = prng.chance(0.2) ? { ttlMs: TTL_MS } : {};
        return { kind, key, value, ...lifetime, ...(kind === 'cas' && { version }) };
      }
      case 'append':
      case 'put-hash':
        return { kind, key, value };
      case 'increment':
        return { kind, key, by: String(1 + prng.below(9)), initial: '0' };
      case 'batch':
        return {
          kind,
          key,
          ops: [
            { kind: 'check', version },
            { kind: 'append', value },
          ],
        };
      default:
        return { kind, key };
    }
  }
}
