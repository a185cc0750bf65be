import { assert } from '../base/assert.ts';
import { isQuotaChange } from './access/access-change.ts';
import type { Access } from './access/access.ts';
import type { KeySpace } from './key-space.ts';
import type { Leases } from './leases.ts';
import { type BatchCommand, type Fence, type KeyOp, type Op, type StateOp, isKeyOp } from './ops.ts';
import { QuotaGrowth } from './quota-growth.ts';
import { recordVersion } from './records.ts';
import type { Removal } from './removal.ts';
import type { OpResult } from './replies.ts';
import type { RewriteBudget } from './rewrite-budget.ts';
import { type Effect, type OpContext, failed, runOp } from './run-op.ts';
import { runTransaction } from './transactions/run-transaction.ts';
import type { Transaction } from './transactions/transaction.ts';

export interface BatchContext extends OpContext {
  readonly leases: Leases;
  readonly removal: Removal;
  readonly access: Access;
  /** Bytes of all values that the results carry; one value alone may be larger. */
  readonly replyBytesMax: number;
  readonly rewrites: RewriteBudget;
}

/** Executes a batch: a result for each operation. */
export function runBatch(keys: KeySpace, batch: BatchCommand, context: BatchContext): OpResult[] {
  if (batch.fence !== undefined && !isHeld(keys, batch.fence, context.stampMs)) {
    return batch.ops.map(() => ({ status: 'fenced', version: 0 }));
  }
  if (!batch.atomic) return runEach(keys, batch.ops, context);
  assert(batch.ops.every(isKeyOp), 'an atomic batch has operations on keys only');
  return runAtomic(keys, batch.ops, context);
}

/** A lock is a key; whoever acquires it anew, after it was released or lost, makes a version that never was before. */
function isHeld(keys: KeySpace, { lock, token }: Fence, stampMs: number): boolean {
  const record = keys.current(lock, stampMs, keys.stored(lock));
  return record !== undefined && recordVersion(record) === token;
}

const DEFERRED: OpResult = { status: 'deferred', version: 0 };

/**
 * Executes each operation by itself, in order: one that fails leaves the others alone. One that is deferred is not done, and
 * neither are those behind it, so that whoever sends them again keeps their order.
 */
function runEach(keys: KeySpace, ops: readonly Op[], context: BatchContext): OpResult[] {
  const room = new ReplyRoom(context.replyBytesMax);
  let isDeferred = false;
  return ops.map((op) => {
    if (isDeferred) return DEFERRED;
    if (!isKeyOp(op)) {
      // There is hardly one that neither brings a deadline nor takes one away.
      keys.hasNewDeadlines = true;
      if (op.op !== 'transaction') return runStateOp(keys, op, context);
      const result = runPlan(keys, op.transaction, context, room);
      isDeferred = result.status === 'deferred';
      return result;
    }
    const stored = keys.stored(op.key, op.op === 'delete' || (op.op === 'set' && op.when === 'always'));
    isDeferred = !context.rewrites.allows(op, stored);
    if (isDeferred) return DEFERRED;
    const current = keys.current(op.key, context.stampMs, stored);
    const wanted = runOp(op, current, keys.version + 1, context);
    const effect = exceeds(keys, op, current, wanted) ? failed('quota-exceeded') : room.take(wanted);
    // To remove what a flush or its own end had left there costs as much as a delete.
    if (current !== stored || writes(effect) || effect.kind === 'delete') context.rewrites.spend(op, stored);
    carryOut(keys, op, current, effect);
    return effect.result;
  });
}

function runPlan(
  keys: KeySpace,
  transaction: Transaction | null,
  context: BatchContext,
  room: ReplyRoom,
): OpResult {
  if (transaction === null) return { status: 'not-applied', version: 0 };
  const result = runTransaction(keys, transaction, context, {
    replyBytesMax: context.replyBytesMax,
    hasCapacityFor: (bytes) => room.has(bytes),
    rewrites: context.rewrites,
  });
  room.add(result.value?.length ?? 0);
  return result;
}

const exceeds = (
  { quotas }: KeySpace,
  { key }: KeyOp,
  old: Uint8Array | undefined,
  effect: Effect,
): boolean => !quotas.isEmpty && effect.kind === 'put' && !quotas.allow(key, old, effect.record);

/**
 * Executes all operations or none. Each one sees what those before it would leave. Keys that are due go in any case:
 * the time for that has come, whatever the batch says. Where its entry has no room left for what it writes anew, all of it is
 * deferred; what would not fit into any entry is too large, as the records are held until all operations are known to be possible.
 */
function runAtomic(keys: KeySpace, ops: readonly KeyOp[], context: BatchContext): OpResult[] {
  for (const { key } of ops) keys.current(key, context.stampMs, keys.stored(key));
  const before = keys.version;
  const room = new ReplyRoom(context.replyBytesMax);
  const staged = new Map<string, Uint8Array | undefined>();
  const mayDefer = !context.rewrites.isWhole;
  const growth = keys.quotas.isEmpty ? null : new QuotaGrowth(keys.quotas);
  let version = before;
  let possible = true;
  const effects: Effect[] = [];
  for (const [place, op] of ops.entries()) {
    const current = staged.has(op.key) ? staged.get(op.key) : keys.read(op.key);
    const fits = context.rewrites.allows(op, current);
    if (!fits && mayDefer) return ops.map(() => DEFERRED);
    const effect = fits ? room.take(runOp(op, current, version + 1, context)) : failed('too-large');
    effects.push(effect);
    if (effect.kind === 'failed') possible = false;
    if (effect.kind === 'put' || effect.kind === 'delete') {
      version++;
      growth?.add(place, op.key, current, effect.kind === 'put' ? effect.record : undefined);
    }
    if (writes(effect)) {
      context.rewrites.spend(op, current);
      staged.set(op.key, effect.record);
    }
    if (effect.kind === 'delete') staged.set(op.key, undefined);
  }
  const excess = possible && growth !== null ? growth.excess : null;
  if (excess !== null) effects[excess] = failed('quota-exceeded');
  if (!possible || excess !== null) return effects.map((effect) => undone(effect, before));
  keys.beginTransaction(version - before);
  for (const [i, effect] of effects.entries()) {
    const op = ops[i] as KeyOp;
    carryOut(keys, op, keys.read(op.key), effect);
  }
  return effects.map(({ result }) => result);
}

const writes = (effect: Effect): effect is Extract<Effect, { kind: 'put' | 'touch' }> =>
  effect.kind === 'put' || effect.kind === 'touch';

/** The result of an operation whose batch was not applied: it must not name a version that another change will get. */
function undone({ kind, result: { status, version } }: Effect, versionMax: number): OpResult {
  if (kind !== 'failed') return { status: 'not-applied', version: 0 };
  return { status, version: version > versionMax ? 0 : version };
}

function runStateOp(
  keys: KeySpace,
  op: Exclude<StateOp, { readonly op: 'transaction' }>,
  { leases, removal, access, stampMs }: BatchContext,
): OpResult {
  switch (op.op) {
    case 'flush':
      if (op.delayMs === undefined) removal.flush(stampMs);
      else removal.flushAtMs = stampMs + op.delayMs;
      return { status: 'ok', version: keys.version };
    case 'lease-grant': {
      const lease = leases.grant(op.ttlMs, op.owner ?? 0, stampMs);
      return lease === null ? { status: 'too-many-leases', version: 0 } : { status: 'ok', version: 0, lease };
    }
    case 'lease-open': {
      if (leases.find(op.name, stampMs) !== 0) return { status: 'exists', version: 0 };
      const lease = leases.grant(op.ttlMs, op.owner ?? 0, stampMs, op.name);
      return lease === null ? { status: 'too-many-leases', version: 0 } : { status: 'ok', version: 0, lease };
    }
    case 'lease-keep-alive':
      return { status: leases.keepAlive(op.lease, stampMs) ? 'ok' : 'lease-not-found', version: 0 };
    case 'lease-revoke':
      return { status: leases.revoke(op.lease, stampMs) ? 'ok' : 'lease-not-found', version: 0 };
    case 'access': {
      const { change } = op;
      if (change === null) return { status: 'not-applied', version: 0 };
      const status = isQuotaChange(change)
        ? keys.quotas.change(change, stampMs)
        : access.change(change, stampMs);
      return { status, version: 0 };
    }
  }
}

/** A lock is a key that had to be absent, and hangs on the lease of whoever made it: docs/adr/0005. */
const isLock = (op: KeyOp): boolean => op.op === 'set' && op.when === 'absent' && (op.lease ?? 0) !== 0;

function carryOut(keys: KeySpace, op: KeyOp, old: Uint8Array | undefined, effect: Effect): void {
  const { key } = op;
  if (effect.kind === 'put') keys.put(key, old, effect.record, isLock(op));
  else if (old === undefined) return;
  else if (effect.kind === 'touch') keys.touch(key, old, effect.record);
  else if (effect.kind === 'delete') keys.delete(key, old);
}

/** Bounds what the values in the results of one batch take together. */
class ReplyRoom {
  readonly #bytesMax: number;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The effect, unless there is no room for the value that it answers. */
  take(effect: Effect): Effect {
    const bytes = effect.result.value?.length ?? 0;
    if (!this.has(bytes)) return failed('reply-too-large');
    this.add(bytes);
    return effect;
  }

  /** Whether there is room for so many more. */
  has(bytes: number): boolean {
    return this.#bytes === 0 || bytes === 0 || this.#bytes + bytes <= this.#bytesMax;
  }

  add(bytes: number): void {
    this.#bytes += bytes;
  }
}
