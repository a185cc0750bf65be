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
} from '../../protocols/rpc/wire/rpc-replies.ts';
import {
  prefixEnd,
  type Past,
  type RangeRequest,
  type RpcRequest,
} from '../../protocols/rpc/wire/rpc-requests.ts';
import { SimFailure } from './failure.ts';
import type { PastLog } from './past-log.ts';
import type { SimProcess } from './process.ts';
import type { Transcript } from './transcript.ts';
import { WatchLog, type SeenChange, type SeenRange, type SeenRecord } from './watch-log.ts';

/** Of a state that is asked for by its time, at most. */
const AGO_MS_MAX = 2_000;

const PAGE_ENTRIES_MAX = 5;
const RETRY_MS = 10;

export interface WatchingClientOptions {
  readonly name: string;
  readonly core: ClientCore;
  readonly process: SimProcess;
  readonly prng: Prng;
  readonly transcript: Transcript;
  /** Of the keys that it is about. */
  readonly prefix: string;
  /** Between two ranges that it reads besides, at most. */
  readonly pauseMsMax: number;
  /** The highest version that any client was told of by now. */
  readonly knownVersion: () => number;
  readonly past: PastLog;
}

/**
 * Keeps up with the keys of a prefix as programs do: reads them all, as they are or as they were, then asks for every change since, and
 * begins anew where the servers no longer have those that come next. Meanwhile it reads the same keys again and again, at any version.
 */
export class WatchingClient {
  readonly log: WatchLog;
  readonly #options: WatchingClientOptions;
  /** Whether changes are to tell what was there before. */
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

  /** It goes on watching, and reads no further ranges. */
  stop(): void {
    this.#working = false;
  }

  /** Whether it has its last range, and was told of everything up to this version. */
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
      if (code !== 'COMPACTED') throw new SimFailure(`a watch fails: ${message}`);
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

  /** Reads all keys, as they are or as they were; null: what they were is gone. */
  #readAny(done: (range: SeenRange | null) => void): void {
    const { prng, knownVersion } = this.#options;
    const known = knownVersion();
    if (known < 2 || prng.chance(0.6)) this.#range(done);
    else if (prng.chance(0.3)) this.#old({ agoMs: prng.below(AGO_MS_MAX) }, done);
    // Not the present one, which can always be read.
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
      // Pages come by one connection here.
      const isLost = code === 'SNAPSHOT_EXPIRED';
      if (code !== 'COMPACTED' && !isLost) throw new SimFailure(`an earlier range fails: ${message}`);
      if ('version' in past && !isLost) log.gone(past.version);
      process.after(RETRY_MS, () => done(null));
    });
  }

  #query(): RangeQuery {
    const { prng, prefix } = this.#options;
    const entriesMax = 1 + prng.below(PAGE_ENTRIES_MAX);
    return { start: prefix, end: prefixEnd(prefix), reverse: prng.chance(0.5), entriesMax };
  }

  /** Reads all keys; again when the state is lost that they are read from. */
  #range(done: (range: SeenRange) => void): void {
    const { core, process, knownVersion } = this.#options;
    const known = knownVersion();
    readRange(core, this.#query(), (outcome) => {
      if (!outcome.ok) {
        const { code, message } = outcome.error;
        if (code !== 'SNAPSHOT_EXPIRED') throw new SimFailure(`a range fails: ${message}`);
        return void process.after(RETRY_MS, () => this.#range(done));
      }
      const { version } = outcome.value;
      if (version < known) throw new SimFailure(`a range shows version ${version}, after ${known} was known`);
      done(outcome.value);
    });
  }
}

type RangeQuery = Pick<RangeRequest, 'start' | 'end' | 'reverse' | 'entriesMax' | 'past'>;

/** Reads a range page by page, on the connection that the first one came on. */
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
        if (records.has(entry.key)) throw new SimFailure(`a range shows ${entry.key} twice`);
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

const textOf = (value: Uint8Array): string => Buffer.from(value).toString('latin1');

const recordOf = ({ version, value }: RpcRecord): SeenRecord => ({ version, value: textOf(value) });

const changeOf = ({ version, type, key, record, previous }: RpcEvent): SeenChange => ({
  version,
  key,
  value: record === null ? null : textOf(record.value),
  isExpiry: type === 'expire',
  ...(previous !== undefined && { previous: previous && recordOf(previous) }),
});
