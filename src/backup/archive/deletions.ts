/** Finds flushes and mass deletions while a log is replayed, so that an operator can pick the moment before one. */
import { createHash } from 'node:crypto';
import type { BatchCommand, Op } from '../../api/ops.ts';
import { databasePrefix, REDIS_PREFIX } from '../../api/redis/request.ts';
import { prefixEnd, touchedBy } from '../../api/transaction.ts';
import { ANY_KEY, NO_KEY } from '../../state/change-event.ts';
import type { KvStateMachine } from '../../state/machine.ts';
import type { Point } from './selection.ts';

/** A mass deletion removes at least this many keys, or a collection with this many elements. */
const MASS = 100;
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
  /** The elements of the large collections among the keys. */
  elements: number;
}

interface Series {
  readonly deletion: Deletion;
  /** The number of keys in the store before it. */
  readonly keyCount: number;
  lastMs: number;
  isMass: boolean;
}

interface Transaction {
  readonly op: Op;
  readonly batch: BatchCommand;
  readonly version: number;
  readonly keyCount: number;
  /** The changed keys that existed before, with their number of elements. */
  readonly existed: Map<string, number>;
  isRange: boolean;
}

export class DeletionFinder {
  readonly #since: Point;
  readonly #found: Deletion[] = [];
  /** The latest series of each user, command and script. */
  readonly #series = new Map<string, Series>();
  #open: Transaction | null = null;

  constructor(since: Point) {
    this.#since = since;
  }

  /** Called before each transaction of a client. */
  begin(machine: KvStateMachine, op: Op, batch: BatchCommand): void {
    this.end(machine);
    const { version, keyCount } = machine;
    if (this.#isWanted(machine))
      this.#open = { op, batch, version, keyCount, existed: new Map(), isRange: false };
  }

  /** Called for each change, while the key still has its old record. */
  changed(machine: KvStateMachine, key: string): void {
    const open = this.#open;
    if (open === null) {
      if (key !== '' || !this.#isWanted(machine)) return;
      const origin = {
        timeMs: timeOf(machine),
        version: machine.version - 1,
        user: '',
        command: 'delayed flush',
      };
      this.#found.push({ ...origin, prefix: '', isRange: true, keys: 0, elements: 0 });
    } else if (key === '' || key === ANY_KEY) open.isRange = true;
    else if (key !== NO_KEY && exists(machine, key))
      open.existed.set(key, machine.redis.peek(key)?.length ?? 0);
  }

  /** Called after each command of the log. */
  end(machine: KvStateMachine): void {
    const open = this.#open;
    this.#open = null;
    if (open === null) return;
    const moved = movedKeys(open.op);
    const deleted = [...open.existed].filter(([key]) => !exists(machine, key) && !moved.has(key));
    // A small database is flushed key by key.
    open.isRange ||= deleted.length > 0 && commandOf(open.op).startsWith('FLUSH');
    const prefix = open.isRange ? rangePrefix(open.op) : deleted[0]?.[0];
    if (prefix === undefined) return;
    const series = this.#seriesOf(machine, open, prefix);
    const { deletion } = series;
    deletion.isRange ||= open.isRange;
    deletion.keys += deleted.length;
    deletion.prefix = commonPrefix(deletion.prefix, prefix);
    for (const [key, length] of deleted) {
      deletion.prefix = commonPrefix(deletion.prefix, key);
      if (length >= MASS) deletion.elements += length;
    }
    // A busy application deletes keys all the time, but creates about as many.
    const hasShrunk = deletion.keys >= MASS && series.keyCount - machine.keyCount >= deletion.keys / 2;
    const isMass = deletion.isRange || deletion.elements > 0 || deleted.length >= MASS || hasShrunk;
    if (isMass && !series.isMass) this.#found.push(deletion);
    series.isMass ||= isMass;
  }

  finish(): readonly Deletion[] {
    return this.#found;
  }

  #isWanted(machine: KvStateMachine): boolean {
    return (this.#since.by === 'version' ? machine.version : timeOf(machine)) >= this.#since.value;
  }

  #seriesOf(machine: KvStateMachine, transaction: Transaction, prefix: string): Series {
    const { op, version, keyCount } = transaction;
    const timeMs = timeOf(machine);
    const [user, command] = [userOf(machine, transaction), commandOf(op)];
    // Steady deletions elsewhere in the store must not hide where a series starts.
    const id = JSON.stringify([
      user,
      command,
      scriptOf(op),
      /^(?:redis\/\d+\/)?(?:[^\d/:]*[/:])?/.exec(prefix)?.[0],
    ]);
    let series = this.#series.get(id);
    if (series === undefined || timeMs - series.lastMs > PAUSE_MS) {
      const deletion = { timeMs, version, user, command, prefix, isRange: false, keys: 0, elements: 0 };
      series = { deletion, keyCount, lastMs: timeMs, isMass: false };
      this.#series.set(id, series);
    }
    series.lastMs = timeMs;
    return series;
  }
}

const timeOf = ({ stampMs, epochMs }: KvStateMachine): number => stampMs + (epochMs ?? 0);

const exists = (machine: KvStateMachine, key: string): boolean =>
  machine.get(key, { keysOnly: true }) !== undefined;

function userOf({ access }: KvStateMachine, { op, batch }: Transaction): string {
  if (op.op === 'redis') return op.request?.origin?.user ?? '';
  for (const [name, { id }] of access.users) if (id === batch.access?.user) return name;
  return '';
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
  const moves = commands.filter(([name = '']) => /^(?:rename|renamenx|move)$/i.test(name));
  return new Set(moves.map(([, key = '']) => databasePrefix(database) + key));
}

/** The SHA-1 of the script that an operation runs, or empty. */
function scriptOf(op: Op): string {
  const [name = '', script = ''] = (op.op === 'redis' ? op.request?.commands[0] : undefined) ?? [];
  if (name.toUpperCase() === 'EVAL') return createHash('sha1').update(script, 'latin1').digest('hex');
  return name.toUpperCase() === 'EVALSHA' ? script.toLowerCase() : '';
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

function commonPrefix(a: string, b: string): string {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return a.slice(0, length);
}
