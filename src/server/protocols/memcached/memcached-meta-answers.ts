import { remainingSeconds } from '../../../state/format/expiry.ts';
import { mark } from '../../../state/format/records.ts';
import type { MetaRequest, MetaSetRequest } from './wire/memcached-requests.ts';
import type { MemcachedReplies } from './wire/memcached-replies.ts';
import type { ReadRecord, ReadView, WriteResult } from '../../service/kv-service.ts';
import { metaCodeOf } from './memcached-answers.ts';
import type { MemcachedStats } from './memcached-stats.ts';

/** The available data for the reply to a meta command. */
interface MetaFacts {
  /** The key's current record. */
  readonly record?: ReadRecord;
  readonly version?: number;
  /** The expiry time, if the record is not available. */
  readonly expiresAtMs?: number;
  /** The log time from which the remaining TTL is computed. */
  readonly stampMs?: number;
}

/** Answers the meta commands. */
export class MemcachedMetaAnswers {
  readonly #replies: MemcachedReplies;
  readonly #stats: MemcachedStats;

  constructor(replies: MemcachedReplies, stats: MemcachedStats) {
    this.#replies = replies;
    this.#stats = stats;
  }

  /** Answers `me`. */
  debug(request: MetaRequest, view: ReadView): void {
    const record = view.get(request.key);
    this.#stats.count('cmd_meta');
    this.#replies.line(record === undefined ? 'EN' : debugLine(request, record, view.stampMs));
  }

  /** Answers an `mg` that only reads. */
  read(request: MetaRequest, view: ReadView): void {
    this.#get(request, view.get(request.key), false, view.stampMs);
  }

  /** Answers an `mg` that executed an operation. Returns false if the value has changed since. */
  visited(request: MetaRequest, result: WriteResult, stampMs: number): boolean {
    const { status, version, record, expiresAtMs = 0, marks = 0 } = result;
    // Creating a missing key needs storage.
    if (status === 'quota-exceeded') {
      this.#replies.line(metaCodeOf(request.kind, false, status));
      return true;
    }
    if (status !== 'not-found' && record?.version !== version) return false;
    // Use the operation's expiry and marks, because later operations may have changed them.
    const found = record === undefined ? undefined : { ...record, expiresAtMs, marks };
    this.#get(request, found, status === 'won', stampMs);
    return true;
  }

  /** Answers `ms` and `md`. */
  done(request: MetaRequest | MetaSetRequest, { status, version }: WriteResult): void {
    const { flags } = request;
    const isDone = status === 'ok' || status === 'deleted';
    if (isDone && flags.quiet) return;
    const isCas = flags.version !== null && (flags.mode === '' || flags.mode === 'S' || flags.mode === 'R');
    const code = metaCodeOf(request.kind, isCas, status);
    if (code.length > 2) this.#replies.line(code);
    else this.#replies.meta(code, metaFlagsOf(request, { version: isDone ? version : 0 }), null);
  }

  /** Answers `ma`. */
  counted(request: MetaRequest, result: WriteResult, stampMs: number): void {
    const { status, version, value, expiresAtMs } = result;
    const { flags } = request;
    const code = metaCodeOf('ma', flags.version !== null, status);
    if (code.length > 2) return this.#replies.line(code);
    if (status !== 'ok') return this.#replies.meta(code, metaFlagsOf(request, {}), null);
    if (flags.quiet) return undefined;
    const number = flags.value ? (value ?? null) : null;
    const facts = expiresAtMs === undefined ? { version } : { version, expiresAtMs, stampMs };
    return this.#replies.meta(number === null ? 'HD' : 'VA', metaFlagsOf(request, facts), number);
  }

  /** `wins` is true if this client won the right to recache the key. */
  #get(request: MetaRequest, record: ReadRecord | undefined, wins: boolean, stampMs: number): void {
    this.#stats.count('cmd_get');
    this.#stats.count(record === undefined ? 'get_misses' : 'get_hits');
    const { quiet, value } = request.flags;
    if (record === undefined) {
      if (!quiet) this.#replies.meta('EN', metaFlagsOf(request, {}), null);
      return;
    }
    const flags = metaFlagsOf(request, { record, stampMs }) + marksOf(record, wins);
    this.#replies.meta(value ? 'VA' : 'HD', flags, value ? record.value : null);
  }
}

/** Formats the requested flags that apply, in request order, each preceded by a space. */
function metaFlagsOf(request: MetaRequest | MetaSetRequest, facts: MetaFacts): string {
  let text = '';
  for (const flag of request.flags.returns) {
    const answer = flag.startsWith('O') ? flag : flagOf(flag, request, facts);
    if (answer !== '') text += ` ${answer}`;
  }
  return text;
}

function flagOf(flag: string, request: MetaRequest | MetaSetRequest, facts: MetaFacts): string {
  const { record, version, stampMs = 0 } = facts;
  const expiresAtMs = record?.expiresAtMs ?? facts.expiresAtMs;
  switch (flag) {
    case 'k':
      return `k${keyOf(request)}`;
    case 'c': {
      const unique = record?.version ?? version;
      return unique === undefined ? '' : `c${unique}`;
    }
    case 't':
      return expiresAtMs === undefined ? '' : `t${secondsLeft(expiresAtMs, stampMs)}`;
    case 's':
      return record === undefined ? '' : `s${record.value.length}`;
    case 'f':
      return record === undefined ? '' : `f${record.flags}`;
    default:
      return '';
  }
}

/** The flags that a meta get returns unasked: `Z` (won by another client), `X` (stale) and `W` (won by this client). */
function marksOf({ marks = 0 }: ReadRecord, wins: boolean): string {
  let text = '';
  if ((marks & mark.won) !== 0 && !wins) text += ' Z';
  if ((marks & mark.stale) !== 0) text += ' X';
  return wins ? `${text} W` : text;
}

/** The key in the encoding of the request. */
function keyOf({ key, flags }: MetaRequest | MetaSetRequest): string {
  return flags.base64 ? `${Buffer.from(key, 'latin1').toString('base64')} b` : key;
}

/** Returns −1 for a key that does not expire, and 0 for one that the command has just expired. */
function secondsLeft(expiresAtMs: number, stampMs: number): number {
  if (expiresAtMs === 0) return -1;
  return expiresAtMs <= stampMs ? 0 : remainingSeconds(expiresAtMs, stampMs);
}

/** The reply to `me`. Access times are not tracked, because reads never modify the store. */
function debugLine(request: MetaRequest, record: ReadRecord, stampMs: number): string {
  const key = request.flags.base64 ? Buffer.from(request.key, 'latin1').toString('base64') : request.key;
  const { version, value, expiresAtMs } = record;
  return `ME ${key} exp=${secondsLeft(expiresAtMs, stampMs)} cas=${version} size=${key.length + value.length}`;
}
