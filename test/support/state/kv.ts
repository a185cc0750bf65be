import assert from 'node:assert/strict';
import { checkState } from '#dist/state/saved/check-state.js';
import { type Command, encodeCommand, SERVER } from '#dist/state/commands.js';
import type { HistoryLimits } from '#dist/state/history/history.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { MemoryStorage } from '#dist/state/values/memory-storage.js';
import type { Fence, AppendOp, CasOp, DeleteOp, Op, SetOp } from '#dist/api/ops.js';
import type { KvOptions } from '#dist/state/options.js';
import type { OpResult, Reply } from '#dist/api/replies.js';

export interface Opened {
  readonly machine: KvStateMachine;
  readonly storage: MemoryStorage;
}

/** Always overwrites a value that was read with `forUpdate`, as the real store does when the next value fits. */
export class SpoilingStorage extends MemoryStorage {
  readonly #readForUpdate = new Map<string, Uint8Array>();

  override get(key: string, forUpdate = false): Uint8Array | undefined {
    const value = super.get(key);
    if (!forUpdate || value === undefined) return value;
    const copy = Buffer.from(value);
    this.#readForUpdate.set(key, copy);
    return copy;
  }

  override put(key: string, value: Uint8Array): void {
    super.put(key, value);
    this.#readForUpdate.get(key)?.fill(0xff);
    this.#readForUpdate.delete(key);
  }
}

/** Opens a state machine on the storage. */
export function open(
  options: Partial<KvOptions> = {},
  storage: MemoryStorage = new SpoilingStorage(),
  limits?: HistoryLimits,
): Opened {
  const machine = new KvStateMachine(storage, options, limits);
  machine.load();
  return { machine, storage };
}

export const run = (machine: KvStateMachine, command: Command, stampMs: number): Reply =>
  machine.apply(encodeCommand(command, machine.release), stampMs);

/** Applies the expire command that a leader would propose at this time. */
export const expire = (machine: KvStateMachine, stampMs: number): Reply =>
  machine.apply(machine.deadlineCommand(stampMs), stampMs);

/** Applies the clock command of a leader whose voters all agree on this epoch. */
export const setClock = (
  machine: KvStateMachine,
  epochMs: number,
  stampMs: number,
  isAfterDowntime = false,
): Reply =>
  run(machine, { command: 'clock', epochMsMin: epochMs, epochMsMax: epochMs, isAfterDowntime }, stampMs);

export function register(machine: KvStateMachine, stampMs = 0): number {
  const reply = run(machine, { command: 'register' }, stampMs);
  assert(reply.status === 'registered');
  return reply.session;
}

/** A client that waits for each reply before it sends the next request. */
export class Client {
  /** May be replaced by a machine that continues from the same state. */
  machine: KvStateMachine;
  readonly session: number;
  number = 0;

  constructor(machine: KvStateMachine, stampMs = 0) {
    this.machine = machine;
    this.session = register(machine, stampMs);
  }

  batch(stampMs: number, ops: readonly Op[], atomic = false, fence?: Fence): OpResult[] {
    const number = ++this.number;
    const { version } = this.machine.access;
    const signed = version > 0 && { access: { user: SERVER, version } };
    const batch = {
      command: 'batch',
      session: this.session,
      number,
      lowest: number,
      atomic,
      ops,
      ...signed,
    } as const;
    const reply = run(this.machine, fence === undefined ? batch : { ...batch, fence }, stampMs);
    assert(reply.status === 'ok', reply.status);
    return [...reply.results];
  }

  do(stampMs: number, op: Op): OpResult {
    const [result] = this.batch(stampMs, [op]);
    assert(result !== undefined);
    return result;
  }
}

export const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1');

export const set = (key: string, value: string, more: Partial<SetOp> = {}): SetOp => ({
  op: 'set',
  key,
  value: bytes(value),
  flags: 0,
  ttlMs: 0,
  when: 'always',
  ...more,
});

export const cas = (key: string, value: string, version: number): CasOp => ({
  op: 'cas',
  key,
  value: bytes(value),
  flags: 0,
  ttlMs: 0,
  version,
});

export const append = (key: string, value: string, more: Partial<AppendOp> = {}): AppendOp => ({
  op: 'append',
  key,
  value: bytes(value),
  when: 'always',
  ...more,
});

export const remove = (key: string, version = 0): DeleteOp => ({ op: 'delete', key, version });

/** Returns the key's value as text, or undefined if the key is missing. */
export function textOf(machine: KvStateMachine, key: string): string | undefined {
  const record = machine.get(key);
  return record === undefined ? undefined : Buffer.from(record.value).toString('latin1');
}

/** Saves the machine and checks its incremental hash against one recomputed from the storage. */
export function checkSaved({ machine, storage }: Opened): void {
  const before = machine.stateHash();
  machine.save();
  assert.equal(machine.stateHash(), before, 'saving changes no state');
  const { stateHash, savedStateHash, keyCount } = checkState(storage);
  assert.equal(savedStateHash, before);
  assert.equal(stateHash, before);
  assert.equal(keyCount, machine.keyCount);
}

/** Deletes all keys from `start` on, as one range. */
export const deleteFrom = (start: string): Op => ({
  op: 'transaction',
  transaction: {
    ...{ conditions: [], otherwise: [], omitsLarge: true },
    ifHeld: [{ step: 'delete', range: { start, end: null }, withPrevious: false }],
  },
});
