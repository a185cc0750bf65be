import type { RewriteBudget } from '../rewrite-budget.ts';
import type { KeySpace } from '../key-space.ts';
import { QuotaGrowth } from '../quota-growth.ts';
import { encodeRecord, historyOf, lastingRecord, recordLease, recordValue } from '../records.ts';
import type { OpResult, OpStatus } from '../replies.ts';
import type { OpContext } from '../run-op.ts';
import { selectKeys } from './select-keys.ts';
import {
  onlyKeyOf,
  type Comparison,
  type FoundKey,
  type KeyRange,
  type Selection,
  type StepResult,
  type Transaction,
  type TransactionResult,
  type TransactionStep,
} from './transaction.ts';
import { encodeResult, OWN_VERSION } from './transaction-codec.ts';

/** Keys that one transaction looks at, at most: more would hold up all others. */
export const LOOKED_AT_MAX = 100_000;

/** What is left for a transaction in its batch and its log entry. */
export interface TransactionRoom {
  /** Bytes of one answer. */
  readonly replyBytesMax: number;
  /** Whether the answers of the batch have room for so many bytes. */
  hasCapacityFor(replyBytes: number): boolean;
  readonly rewrites: Pick<RewriteBudget, 'costOf' | 'take'>;
}

const refused = (status: OpStatus): OpResult => ({ status, version: 0 });

/**
 * Executes a transaction: all of it or nothing. What is due at its log time is gone before. The result has the
 * version of the last change.
 */
export function runTransaction(
  keys: KeySpace,
  transaction: Transaction,
  context: OpContext,
  room: TransactionRoom,
): OpResult {
  if (keys.goneThroughMs < context.stampMs) keys.expire(context.stampMs);
  const way = new Way(keys);
  const chosen = way.choose(transaction);
  // What is still stored of a key that is gone goes first, and takes a version of its own.
  for (const key of way.written) keys.current(key, context.stampMs, keys.stored(key));
  const staged = new Staged(keys, context, room, way.written.length === 1 && !way.deletes);
  try {
    way.checkSize();
    const result = staged.run(chosen);
    const value = encodeResult(result);
    if (!room.hasCapacityFor(value.length)) return refused('reply-too-large');
    staged.checkRoom();
    staged.carryOut();
    return { status: 'ok', version: keys.version, value, flags: 0, outcome: resolved(result, keys.version) };
  } catch (error) {
    if (error instanceof Refusal) return refused(error.status);
    throw error;
  }
}

/** The result with the transaction's version in place of `OWN_VERSION`. */
function resolved({ held, results }: TransactionResult, version: number): TransactionResult {
  const resolve = (found: FoundKey): FoundKey =>
    found.modified === OWN_VERSION
      ? { ...found, modified: version, created: Math.min(found.created, version) }
      : found;
  const resolveStep = (result: StepResult): StepResult => {
    switch (result.step) {
      case 'get':
        return { ...result, found: result.found.map(resolve) };
      case 'put':
        return { ...result, previous: result.previous && resolve(result.previous) };
      case 'delete':
        return { ...result, previous: result.previous.map(resolve) };
      case 'transaction':
        return { step: 'transaction', ...resolved(result, version) };
    }
  };
  return { held, results: results.map(resolveStep) };
}

/** Nothing of the transaction is done. */
class Refusal extends Error {
  readonly status: OpStatus;

  constructor(status: OpStatus) {
    super(status);
    this.status = status;
  }
}

/** Of a transaction: whether its conditions hold, and what is to be done then. */
interface Chosen {
  readonly held: boolean;
  readonly steps: readonly (Exclude<TransactionStep, { step: 'transaction' }> | Chosen)[];
}

/** Finds out which way a transaction goes, before anything of it is done. */
class Way {
  readonly #keys: KeySpace;
  #lookedAt = 0;
  /** Keys that get a value. */
  readonly written: string[] = [];
  /** Whether keys are deleted. */
  deletes = false;

  constructor(keys: KeySpace) {
    this.#keys = keys;
  }

  choose({ conditions, ifHeld, otherwise }: Transaction): Chosen {
    const held = conditions.every((condition) => this.#holds(condition));
    const steps = (held ? ifHeld : otherwise).map((step) => {
      if (step.step === 'transaction') return this.choose(step.transaction);
      if (step.step === 'put') this.written.push(step.key);
      this.deletes ||= step.step === 'delete';
      return step;
    });
    return { held, steps };
  }

  checkSize(): void {
    if (this.#lookedAt > LOOKED_AT_MAX) throw new Refusal('too-large');
  }

  #holds({ range, by, relation, operand }: Comparison): boolean {
    let isEmpty = true;
    for (const [key, record] of this.#keys.visibleIn(range)) {
      isEmpty = false;
      if (++this.#lookedAt > LOOKED_AT_MAX) return false;
      if (!isRelated(foundKey(key, record)[by], relation, operand)) return false;
    }
    return !isEmpty || (by !== 'value' && isRelated(0, relation, operand));
  }
}

function isRelated(
  value: number | Uint8Array,
  relation: Comparison['relation'],
  operand: number | Uint8Array,
): boolean {
  const order =
    typeof value === 'number' ? value - (operand as number) : Buffer.compare(value, operand as Uint8Array);
  switch (relation) {
    case 'equal':
      return order === 0;
    case 'greater':
      return order > 0;
    case 'less':
      return order < 0;
    case 'not-equal':
      return order !== 0;
  }
}

const NOTHING = new Uint8Array(0);

function foundKey(key: string, record: Uint8Array, withValue = true): FoundKey {
  const value = withValue ? recordValue(record) : NOTHING;
  return { key, value, ...historyOf(record), lease: recordLease(record) };
}

interface Change {
  readonly key: string;
  readonly old: Uint8Array | undefined;
  /** Undefined: the key is deleted. */
  readonly record: Uint8Array | undefined;
}

/** The keys as a transaction would leave them: nothing is changed before all of it is known to be possible. */
class Staged {
  readonly #keys: KeySpace;
  readonly #context: OpContext;
  readonly #room: TransactionRoom;
  readonly #isAlone: boolean;
  readonly #changes: Change[] = [];
  /** What each key has that was changed, undefined if it is gone. */
  readonly #records = new Map<string, Uint8Array | undefined>();
  #lookedAt = 0;
  #replyBytes = 0;
  #rewrittenBytes = 0;

  /** `isAlone`: there will be one change. */
  constructor(keys: KeySpace, context: OpContext, room: TransactionRoom, isAlone: boolean) {
    this.#keys = keys;
    this.#context = context;
    this.#room = room;
    this.#isAlone = isAlone;
  }

  run({ held, steps }: Chosen): TransactionResult {
    return {
      held,
      results: steps.map((step) =>
        'held' in step ? { step: 'transaction', ...this.run(step) } : this.#do(step),
      ),
    };
  }

  /** Throws a `Refusal` if it is too much for the quotas, or for its log entry. */
  checkRoom(): void {
    const { quotas } = this.#keys;
    if (!quotas.isEmpty) {
      const growth = new QuotaGrowth(quotas);
      for (const [at, { key, old, record }] of this.#changes.entries()) growth.add(at, key, old, record);
      if (growth.excess !== null) throw new Refusal('quota-exceeded');
    }
    const status = this.#room.rewrites.take(this.#rewrittenBytes);
    if (status !== 'ok') throw new Refusal(status);
  }

  carryOut(): void {
    this.#keys.beginTransaction(this.#changes.length);
    for (const { key, record } of this.#changes) {
      const old = this.#keys.read(key);
      if (record !== undefined) this.#keys.put(key, old, record);
      else if (old !== undefined) this.#keys.delete(key, old);
    }
  }

  #do(step: Exclude<TransactionStep, { step: 'transaction' }>): StepResult {
    switch (step.step) {
      case 'get':
        return this.#get(step.selection);
      case 'put':
        return this.#put(step);
      case 'delete': {
        const records = this.#recordsIn(step.range);
        const previous = step.withPrevious ? records.map(([key, record]) => this.#tell(key, record)) : [];
        for (const [key, record] of records) this.#change(key, record, undefined);
        return { step: 'delete', deleted: records.length, previous };
      }
    }
  }

  #get(selection: Selection): StepResult {
    const records = this.#recordsIn(selection.range);
    const count = records.length;
    if (selection.what === 'count') return { step: 'get', found: [], isMore: false, count };
    const all = records.map(([key, record]) => this.#found(key, record));
    const { found, isMore } = selectKeys(all, selection);
    const told = selection.what === 'keys' ? found.map((each) => ({ ...each, value: NOTHING })) : found;
    for (const each of told) this.#countReply(each);
    return { step: 'get', found: told, isMore, count };
  }

  #put({ key, value, lease, withPrevious }: Extract<TransactionStep, { step: 'put' }>): StepResult {
    const old = this.#recordOf(key);
    if (old === undefined && (value === null || lease === null)) throw new Refusal('not-found');
    const { stampMs, valueBytesMax, leases, making } = this.#context;
    const next = {
      value: value ?? recordValue(old ?? NOTHING),
      lease: lease ?? recordLease(old ?? NOTHING),
    };
    if (next.value.length > valueBytesMax) throw new Refusal('too-large');
    if (next.lease !== 0 && !leases.isAlive(next.lease, stampMs)) throw new Refusal('lease-not-found');
    const version = this.#keys.version + this.#changes.length + 1;
    const view = { version, flags: 0, expiresAtMs: 0, ...next };
    const previous = withPrevious && old !== undefined ? this.#tell(key, old) : null;
    const own = { ...making, isAtomic: !this.#isAlone, allocate: lastingRecord };
    this.#change(key, old, encodeRecord(view, old, own));
    return { step: 'put', previous };
  }

  #change(key: string, old: Uint8Array | undefined, record: Uint8Array | undefined): void {
    this.#rewrittenBytes += this.#room.rewrites.costOf(old);
    this.#changes.push({ key, old, record });
    this.#records.set(key, record);
  }

  #recordOf(key: string): Uint8Array | undefined {
    return this.#records.has(key) ? this.#records.get(key) : this.#keys.visible(key);
  }

  /** All keys that are there now, in their order. */
  #recordsIn(range: KeyRange): [key: string, record: Uint8Array][] {
    const key = onlyKeyOf(range);
    if (key !== null) {
      const record = this.#recordOf(key);
      return record === undefined ? [] : [[key, record]];
    }
    const records: [string, Uint8Array][] = [];
    for (const [key, record] of this.#keys.visibleIn(range)) {
      if (++this.#lookedAt > LOOKED_AT_MAX) throw new Refusal('too-large');
      if (!this.#records.has(key)) records.push([key, record]);
    }
    if (this.#records.size === 0) return records;
    for (const [key, record] of this.#records) {
      const isWithin = key >= range.start && (range.end === null || key < range.end);
      if (isWithin && record !== undefined) records.push([key, record]);
    }
    return records.sort(([a], [b]) => (a < b ? -1 : 1));
  }

  #tell(key: string, record: Uint8Array): FoundKey {
    const found = this.#found(key, record);
    this.#countReply(found);
    return found;
  }

  /** The version that the transaction itself will have is not known yet. */
  #found(key: string, record: Uint8Array): FoundKey {
    const found = foundKey(key, record);
    if (!this.#records.has(key)) return found;
    return {
      ...found,
      modified: OWN_VERSION,
      ...(found.created > this.#keys.version && { created: OWN_VERSION }),
    };
  }

  #countReply({ key, value }: FoundKey): void {
    this.#replyBytes += key.length + value.length;
    if (this.#replyBytes > this.#room.replyBytesMax) throw new Refusal('too-large');
  }
}
