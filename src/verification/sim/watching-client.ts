import { textOf } from '../../base/byte-strings.ts';
import type { Prng } from '../../base/prng.ts';
import type { ClientCore } from '../../client/core.ts';
import type { Link } from '../../client/link.ts';
import type { CallOutcome } from '../../client/pending-call.ts';
import {
  parseReply,
  type RpcEvent,
  type RpcRangePage,
  type RpcRecord,
  type RpcWatchPage,
} from '../../api/rpc/rpc-replies.ts';
import { prefixEnd, type Past, type RangeRequest, type RpcRequest } from '../../api/rpc/rpc-requests.ts';
import { SimFailure } from './failure.ts';
import type { PastLog } from './past-log.ts';
import type { SimProcess } from './process.ts';
import type { Transcript } from './transcript.ts';
import { WatchLog, type SeenChange, type SeenRange, type SeenRecord } from './watch-log.ts';

/** The maximum age of a state that is read by time. */
const AGO_MS_MAX = 2_000;

const PAGE_ENTRIES_MAX = 5;
const RETRY_MS = 10;

export interface WatchingClientOptions {
  readonly name: string;
  readonly core: ClientCore;
  readonly process: SimProcess;
  readonly prng: Prng;
  readonly transcript: Transcript;
  /** The prefix of the watched keys. */
  readonly prefix: string;
  /** The maximum pause between two additional range reads. */
  readonly pauseMsMax: number;
  /** Returns the highest version reported to any client so far. */
  readonly knownVersion: () => number;
  readonly past: PastLog;
}

/**
 * Follows the keys with a prefix as applications do: reads them all at the current or a past version, watches
 * from there, and starts over if the next changes have been compacted. It also keeps rereading the keys at
 * random versions.
 */
export class WatchingClient {
  readonly log: WatchLog;
  readonly #options: WatchingClientOptions;
  /** Whether events should include the previous record. */
  readonly #previous: boolean;
  #working = true;
  #isReading = false;

  constructor(options: WatchingClientOptions) {
    this.#options = options;
    this.#previous = options.prng.chance(0.5);
    this.log = new WatchLog(options.prefix);
    this.#begin();
    this.#readLater();
  }

  /** Stops the range reads. The watch continues. */
  stop(): void {
    this.#working = false;
  }

  /** Whether no read is in flight and the watch has delivered everything up to `version`. */
  hasSeen(version: number): boolean {
    return !this.#isReading && this.log.through >= version;
  }

  #begin(): void {
    this.#readAny((range) => {
      if (range === null) return this.#begin();
      this.log.begin(range);
      this.#watch(range.version + 1);
    });
  }

  #watch(from: number): void {
    const { core, prefix, name, transcript, process } = this.#options;
    const request = { type: 'watch', prefix, from, ...(this.#previous && { previous: true }) } as const;
    const call = { request, parse: parseReply.watch, deadlineMs: Infinity, waits: true, only: null };
    core.call<RpcWatchPage>(call, (outcome) => {
      if (outcome.ok) {
        const { next, events } = outcome.value;
        this.log.changed(events.map(changeOf), next - 1);
        return this.#watch(next);
      }
      transcript.add(`${name} cannot watch from ${from} on: ${outcome.error.code}`);
      const { code, message } = outcome.error;
      // The cluster keeps no history yet.
      if (code === 'UNSUPPORTED_VERSION') return void process.after(RETRY_MS, () => this.#watch(from));
      if (code !== 'COMPACTED') throw new SimFailure(`a watch failed: ${message}`);
      this.#begin();
    });
  }

  #readLater(): void {
    const { process, prng, pauseMsMax } = this.#options;
    process.after(prng.float() * pauseMsMax, () => {
      if (!this.#working) return;
      this.#isReading = true;
      this.#readAny((range) => {
        this.#isReading = false;
        if (range !== null) this.log.read(range);
        this.#readLater();
      });
    });
  }

  /** Reads all keys at the current or a past version. Passes null to `done` if the past version is unavailable. */
  #readAny(done: (range: SeenRange | null) => void): void {
    const { prng, knownVersion } = this.#options;
    const known = knownVersion();
    if (known < 2 || prng.chance(0.6)) this.#range(done);
    else if (prng.chance(0.3)) this.#old({ agoMs: prng.below(AGO_MS_MAX) }, done);
    // Exclude the current version, which is always readable.
    else this.#old({ version: 1 + prng.below(known - 1) }, done);
  }

  #old(past: Past, done: (range: SeenRange | null) => void): void {
    const { core, process, prefix, past: log } = this.#options;
    const askedMs = log.nowMs;
    readRange(core, { ...this.#query(), past }, (outcome) => {
      if (outcome.ok) {
        const { value } = outcome;
        log.read(`'${prefix}'`, value, askedMs);
        if ('agoMs' in past) log.readAgo(value.version, past.agoMs);
        return done(value);
      }
      const { code, message } = outcome.error;
      // All pages must come over one connection, so losing it ends the read.
      const isLost = code === 'SNAPSHOT_EXPIRED';
      if (code !== 'COMPACTED' && !isLost)
        throw new SimFailure(`a range read at a past version failed: ${message}`);
      if ('version' in past && !isLost) log.gone(past.version);
      process.after(RETRY_MS, () => done(null));
    });
  }

  #query(): RangeQuery {
    const { prng, prefix } = this.#options;
    const entriesMax = 1 + prng.below(PAGE_ENTRIES_MAX);
    return { start: prefix, end: prefixEnd(prefix), reverse: prng.chance(0.5), entriesMax };
  }

  /** Reads all keys, and retries if the snapshot that they are read from is lost. */
  #range(done: (range: SeenRange) => void): void {
    const { core, process, knownVersion } = this.#options;
    const known = knownVersion();
    readRange(core, this.#query(), (outcome) => {
      if (!outcome.ok) {
        const { code, message } = outcome.error;
        if (code !== 'SNAPSHOT_EXPIRED') throw new SimFailure(`a range read failed: ${message}`);
        return void process.after(RETRY_MS, () => this.#range(done));
      }
      const { version } = outcome.value;
      if (version < known)
        throw new SimFailure(`a range read returned version ${version} after ${known} was reported`);
      done(outcome.value);
    });
  }
}

type RangeQuery = Pick<RangeRequest, 'start' | 'end' | 'reverse' | 'entriesMax' | 'past'>;

/** Reads a range page by page, on the connection that returned the first page. */
function readRange(
  core: ClientCore,
  query: RangeQuery,
  done: (outcome: CallOutcome<SeenRange>) => void,
): void {
  const records = new Map<string, SeenRecord>();
  const ask = (request: RpcRequest, only: Link | null): void => {
    const call = { request, parse: parseReply.range, deadlineMs: Infinity, waits: false, only };
    core.call<RpcRangePage>(call, (outcome, link) => {
      if (!outcome.ok) {
        only?.release();
        return done(outcome);
      }
      const { range, version, entries } = outcome.value;
      for (const entry of entries) {
        if (records.has(entry.key)) throw new SimFailure(`a range read returned ${entry.key} twice`);
        records.set(entry.key, recordOf(entry));
      }
      if (range === 0) {
        only?.release();
        return done({ ok: true, value: { version, records } });
      }
      if (only === null) link?.hold();
      ask({ type: 'range-next', range, entriesMax: query.entriesMax }, link);
    });
  };
  ask({ type: 'range', stale: false, keysOnly: false, ...query }, null);
}

const recordOf = ({ version, value }: RpcRecord): SeenRecord => ({ version, value: textOf(value) });

const changeOf = ({ version, type, key, record, previous }: RpcEvent): SeenChange => ({
  version,
  key,
  value: record === null ? null : textOf(record.value),
  isExpiry: type === 'expire',
  ...(previous !== undefined && { previous: previous && recordOf(previous) }),
});
