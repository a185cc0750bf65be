/** Finds flushes and mass deletions while a log is replayed, so that an operator can pick the moment before one. */
import { commonPrefix } from '../../base/sorted-keys.ts';
import { createHash } from 'node:crypto';
import type { BatchCommand, Op } from '../../api/ops.ts';
import { databasePrefix, REDIS_PREFIX } from '../../api/redis/request.ts';
import { prefixEnd, touchedBy } from '../../api/transaction.ts';
import { userOf } from '../../state/fatal/logged-request.ts';
import { ANY_KEY, NO_KEY } from '../../state/format/change-event.ts';
import type { ReplayedState } from '../../state/machine/machine.ts';
import { rowOf } from '../../state/redis/table.ts';
import type { Point } from './selection.ts';
import { unusualTrims, type Trim } from './trims.ts';

/** A mass deletion removes at least this many keys, or this many elements of a collection. */
const MASS = 100;
/** A collection that remains must lose this share of its elements in one transaction. */
const TRIMMED_SHARE_MIN = 1 / 4;
/** The deletions by one user with one command are a series until they pause for this long. */
const PAUSE_MS = 2_000;

/** One transaction, or a series of them. */
export interface Deletion {
  readonly timeMs: number;
  /** The last version before it. */
  readonly version: number;
  /** Empty if the log does not name one. */
  readonly user: string;
  readonly command: string;
  /** The common prefix of the keys, as a byte string. */
  prefix: string;
  /** Whether a whole range was deleted. Its keys are not counted. */
  isRange: boolean;
  keys: number;
  /** The elements of the large collections among the keys, or those that trimmed collections lost. */
  elements: number;
}

/** When and by whom a transaction ran. */
interface Origin extends Pick<Deletion, 'timeMs' | 'version' | 'user' | 'command'> {
  readonly script: string;
}

/** How data was lost: keys were deleted, keys got a TTL, or collections lost elements. */
type Kind = 'delete' | 'expire' | 'trim';

interface Series {
  readonly deletion: Deletion;
  /** The number of keys that clients have created meanwhile, in the areas in which it has deleted keys. */
  created: number;
  /** For each of those areas, its count of created keys when the series last deleted one there. */
  readonly areas: Map<string, number>;
  lastMs: number;
  /** The log time at which its first keys disappear. */
  dueMs: number;
}

interface KeyState {
  readonly version: number;
  /** The number of elements, which is 0 for a string. */
  readonly length: number;
  /** The log time at which its TTL ends, or Infinity. */
  readonly expiresAtMs: number;
}

interface Transaction {
  readonly op: Op;
  readonly batch: BatchCommand;
  readonly version: number;
  /** The changed keys that existed before, with their state at that time. */
  readonly existed: Map<string, KeyState>;
  /** The changed keys that did not exist before. */
  readonly absent: Set<string>;
  isRange: boolean;
}

export class DeletionFinder {
  readonly #since: Point;
  /** The series that are mass deletions, provided that they become due. */
  readonly #found = new Set<Series>();
  /** The latest series of each kind, user, command and script. */
  readonly #series = new Map<string, Series>();
  readonly #trims: (Trim & { readonly key: string; readonly origin: Origin })[] = [];
  /** The evicting quotas that have been set and have yet to reach their limits, with their count of evictions at that time. */
  readonly #shrinking = new Map<string, { readonly series: Series; readonly evicted: number }>();
  /** The number of keys that clients have created in each area since its first deletion. */
  readonly #created = new Map<string, number>();
  #open: Transaction | null = null;
  /** The log time that the replay has reached. */
  #stampMs = 0;

  constructor(since: Point) {
    this.#since = since;
  }

  /** Called before each transaction of a client. */
  begin(machine: ReplayedState, op: Op, batch: BatchCommand): void {
    this.end(machine);
    const { version } = machine;
    if (this.#isWanted(machine))
      this.#open = { op, batch, version, existed: new Map(), absent: new Set(), isRange: false };
  }

  /** Called for each change, while the key still has its old record. */
  changed(machine: ReplayedState, key: string): void {
    const open = this.#open;
    if (open === null) {
      if (key !== '' || !this.#isWanted(machine)) return;
      const origin = {
        ...{ timeMs: timeOf(machine), version: machine.version - 1 },
        ...{ user: '', command: 'delayed flush', script: '' },
      };
      const series = this.#seriesOf('delete', origin, '');
      series.deletion.isRange = true;
      this.#found.add(series);
    } else if (key === '' || key === ANY_KEY) open.isRange = true;
    else if (key !== NO_KEY && !open.existed.has(key) && !open.absent.has(key)) {
      const state = stateOf(machine, key);
      if (state === null) open.absent.add(key);
      else open.existed.set(key, state);
    }
  }

  /** Called after each command of the log. */
  end(machine: ReplayedState): void {
    const open = this.#open;
    const { stampMs } = machine;
    this.#open = null;
    this.#stampMs = stampMs;
    this.#noteEvictions(machine, open);
    if (open === null) return;
    const moved = movedKeys(open.op);
    const deleted: [string, KeyState][] = [];
    let origin: Origin | undefined;
    for (const [key, before] of open.existed) {
      const after = stateOf(machine, key);
      if (after === null) {
        if (!moved.has(key)) deleted.push([key, before]);
      } else if (after.expiresAtMs - stampMs < (before.expiresAtMs - stampMs) / 2)
        this.#noteExpiry((origin ??= originOf(machine, open)), key, before, after.expiresAtMs);
      else if (before.length - after.length >= Math.max(MASS, before.length * TRIMMED_SHARE_MIN)) {
        origin ??= originOf(machine, open);
        const group = JSON.stringify([origin.user, origin.command, origin.script, key]);
        this.#trims.push({ group, before: before.length, after: after.length, key, origin });
      }
    }
    for (const key of open.absent) {
      const count = this.#created.get(areaOf(key));
      if (count !== undefined && stateOf(machine, key) !== null) this.#created.set(areaOf(key), count + 1);
    }
    this.#noteDeleted(machine, open, deleted);
  }

  /** Call this once, at the end of the replay. A transaction that lost data in several ways is last listed with its deleted keys. */
  finish(): readonly Deletion[] {
    const trimmed = new Set<Deletion>();
    for (const { key, origin, before, after } of unusualTrims(this.#trims)) {
      const { deletion } = this.#seriesOf('trim', origin, key);
      deletion.prefix = commonPrefix(deletion.prefix, key);
      deletion.elements += before - after;
      trimmed.add(deletion);
    }
    const due = [...this.#found].filter(({ dueMs }) => dueMs <= this.#stampMs);
    return [...trimmed, ...due.map(({ deletion }) => deletion)];
  }

  #isWanted(machine: ReplayedState): boolean {
    return (this.#since.by === 'version' ? machine.version : timeOf(machine)) >= this.#since.value;
  }

  #noteDeleted(machine: ReplayedState, open: Transaction, deleted: readonly [string, KeyState][]): void {
    // A small database is flushed key by key.
    const isRange = open.isRange || (deleted.length > 0 && commandOf(open.op).startsWith('FLUSH'));
    const prefix = isRange ? rangePrefix(open.op) : deleted[0]?.[0];
    if (prefix === undefined) return;
    const series = this.#seriesOf('delete', originOf(machine, open), prefix);
    const { deletion } = series;
    deletion.isRange ||= isRange;
    deletion.prefix = commonPrefix(deletion.prefix, prefix);
    for (const [key, state] of deleted) {
      addKey(deletion, key, state);
      const area = areaOf(key);
      const count = this.#created.get(area) ?? 0;
      series.created += count - (series.areas.get(area) ?? count);
      series.areas.set(area, count);
      this.#created.set(area, count);
    }
    // A busy application deletes keys all the time, but creates about as many.
    const hasShrunk = deletion.keys >= MASS && series.created <= deletion.keys / 2;
    if (deletion.isRange || deletion.elements > 0 || deleted.length >= MASS || hasShrunk)
      this.#found.add(series);
  }

  /** A cache evicts all the time, so only the keys that exceed a new limit count, as deleted by the change of the quota. */
  #noteEvictions(machine: ReplayedState, open: Transaction | null): void {
    const change = open?.op.op === 'access' ? open.op.change : null;
    if (open !== null && change?.action === 'set-quota' && !this.#shrinking.has(change.prefix)) {
      const { prefix } = change;
      const origin = {
        ...originOf(machine, open),
        command: 'set-quota',
        script: `${open.version} ${prefix}`,
      };
      const evicted = machine.quotas.find(change.prefix)?.eviction?.evicted ?? 0;
      this.#shrinking.set(change.prefix, {
        series: this.#seriesOf('delete', origin, change.prefix),
        evicted,
      });
    }
    for (const [prefix, { series, evicted }] of this.#shrinking) {
      const { eviction, isCounted, used, limits } = machine.quotas.find(prefix) ?? {};
      if (eviction !== undefined) series.deletion.keys = eviction.evicted - evicted;
      if (series.deletion.keys >= MASS) this.#found.add(series);
      const isAbove = (['keys', 'bytes'] as const).some(
        (unit) => (used?.[unit] ?? 0) > (limits?.[unit] ?? Infinity),
      );
      if (eviction === undefined || (isCounted === true && !isAbove)) this.#shrinking.delete(prefix);
    }
  }

  /** Notes that a key got a TTL, or a much shorter one. A restore needs the moment before that, not before the expiry. */
  #noteExpiry(origin: Origin, key: string, before: KeyState, expiresAtMs: number): void {
    const series = this.#seriesOf('expire', origin, key);
    const { deletion } = series;
    // Many applications follow each write with an EXPIRE.
    if (before.version > deletion.version) return;
    series.dueMs = deletion.keys === 0 ? expiresAtMs : Math.min(series.dueMs, expiresAtMs);
    addKey(deletion, key, before);
    if (deletion.keys >= MASS || deletion.elements > 0) this.#found.add(series);
  }

  #seriesOf(kind: Kind, { script, ...origin }: Origin, prefix: string): Series {
    const { timeMs, user, command } = origin;
    // Steady deletions elsewhere in the store must not hide where a series starts.
    const id = JSON.stringify([kind, user, command, script, areaOf(prefix)]);
    let series = this.#series.get(id);
    if (series === undefined || timeMs - series.lastMs > PAUSE_MS) {
      const deletion = { ...origin, prefix, isRange: false, keys: 0, elements: 0 };
      series = { deletion, created: 0, areas: new Map(), lastMs: timeMs, dueMs: 0 };
      this.#series.set(id, series);
    }
    series.lastMs = timeMs;
    return series;
  }
}

/** The area of a key is its Redis database and the first part of its name, unless that has a digit, as an ID does. */
const areaOf = (key: string): string => /^(?:redis\/\d+\/)?(?:[^\d/:]*[/:])?/.exec(key)?.[0] ?? '';

function addKey(deletion: Deletion, key: string, { length }: KeyState): void {
  deletion.keys++;
  deletion.prefix = commonPrefix(deletion.prefix, key);
  if (length >= MASS) deletion.elements += length;
}

const timeOf = ({ stampMs, epochMs }: ReplayedState): number => stampMs + (epochMs ?? 0);

function stateOf(machine: ReplayedState, key: string): KeyState | null {
  const record = machine.get(key, { keysOnly: true });
  if (record === undefined) return null;
  return {
    version: record.version,
    length: record.collection === undefined ? 0 : (machine.redis.peek(key)?.length ?? 0),
    expiresAtMs: machine.endsAtMs({ ...record, lease: 0 }) || Infinity,
  };
}

function originOf(machine: ReplayedState, transaction: Transaction): Origin {
  const { op, version } = transaction;
  const user = userOf(op, transaction.batch, machine.access);
  return { timeMs: timeOf(machine), version, user, command: commandOf(op), script: scriptOf(op) };
}

/** Clients send a script with EVAL once and then with EVALSHA, which is the same command here. */
function commandOf(op: Op): string {
  if (op.op !== 'redis') return op.op;
  const names =
    op.request?.commands.map(([name = '']) => name.toUpperCase().replace('EVALSHA', 'EVAL')) ?? [];
  return names.find((name) => names.length === 1 || name.startsWith('FLUSH')) ?? 'MULTI';
}

/** The keys that an operation renames, which loses none of their data. */
function movedKeys(op: Op): ReadonlySet<string> {
  const { commands = [], database = 0 } = (op.op === 'redis' ? op.request : null) ?? {};
  const moves = commands.filter((args) => rowOf(args)?.flags.has('renames'));
  return new Set(moves.map(([, key = '']) => databasePrefix(database) + key));
}

/** The SHA-1 of the script that an operation runs, or empty. */
function scriptOf(op: Op): string {
  const args = (op.op === 'redis' ? op.request?.commands[0] : undefined) ?? [];
  const [script, given = ''] = [rowOf(args)?.script, args[1]];
  if (script === undefined) return '';
  return script.hasText ? createHash('sha1').update(given, 'latin1').digest('hex') : given.toLowerCase();
}

/** A prefix of all keys in the ranges that an operation deletes. */
function rangePrefix(op: Op): string {
  if (op.op === 'redis')
    return commandOf(op) === 'FLUSHDB' ? databasePrefix(op.request?.database ?? 0) : REDIS_PREFIX;
  if (op.op !== 'transaction' || op.transaction === null) return '';
  const prefixes = [...touchedBy(op.transaction)]
    .filter(({ right }) => right === 'write')
    .map(({ range: { start, end } }) => (end === prefixEnd(start) ? start : commonPrefix(start, end ?? '')));
  return prefixes.reduce(commonPrefix, prefixes[0] ?? '');
}
