/** Runs the current state machine and that of a released build side by side. They must agree after each command. */
import assert from 'node:assert/strict';
import { decodeCommand } from '#dist/state/commands.js';
import { root } from '../../support/root.ts';
import { SpoilingStorage, type Opened } from '../../support/state/kv.ts';
import type { KvStateMachine } from '#dist/state/machine/machine.js';
import { namespaces, prefixRange } from '#dist/state/format/namespaces.js';
import type { Op } from '#dist/api/ops.js';
import type { Share } from '#dist/state/format/history-shares.js';
import { defaultKvOptions, type KvOptions } from '#dist/state/options.js';
import { RetainedValues, type SavedQueue } from '#dist/state/values/retained-values.js';
import { getSaved, NO_VALUES, withValues } from '#dist/state/values/saved-values.js';
import { ValueStorage } from '#dist/state/values/value-storage.js';
import { encodeResults, type Reply } from '#dist/api/replies.js';
import { decodeResult } from '#dist/api/transaction-codec.js';
import { moduleOf } from '../../support/built-module.ts';
import { machinesOf, type Machines } from '../machines.ts';

const today = await machinesOf(root);

/** The parts of a released build that are compared. Their signatures have not changed. */
export interface Released extends Machines {
  readonly release: number;
  readonly encodeResults: typeof encodeResults;
}

export async function loadReleased(release: number, build: string): Promise<Released> {
  const replies = await moduleOf<Pick<Released, 'encodeResults'>>(build, 'api/replies.js');
  return { release, encodeResults: replies.encodeResults, ...(await machinesOf(build)) };
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

/** The value files, their metadata, and the history's references to them. Each server places its values independently (ADR 34). */
const PLACEMENT = /^(hvalues-|vvalues$|v(redisR|r)etained\/)/;

const entriesOf = ({ storage }: Opened, range: { start: string; end: string }): string[] =>
  [...withValues(storage).range(range)]
    .filter(([key]) => !PLACEMENT.test(key))
    .map(([key, value]) => `${JSON.stringify(key)} ${hex(value)}`);

/** The values in files that the history refers to. The machine must be saved. */
function retainedBy({ storage }: Opened): string[] {
  const values = new ValueStorage(storage, defaultKvOptions);
  values.open();
  values.check();
  const { retained, redisRetained = NO_VALUES.retained } = getSaved(storage);
  const listed = (share: Share, queue: SavedQueue): string[] =>
    Array.from(
      new RetainedValues(storage, share, queue).all(),
      ({ id, position }) => `${share} ${id} ${position} ${hex(values.recall(id, null, share))}`,
    );
  return [...listed('main', retained), ...listed('redis', redisRetained)];
}

/** Leaves out the victims of eviction, which the leader chooses from what it has seen, and writes to the log. */
const deadlineOf = ({ machine }: Opened, stampMs: number): object => ({
  ...(decodeCommand(machine.deadlineCommand(stampMs)) ?? assert.fail('the expire command is malformed')),
  victims: null,
});

export class Twins {
  /** The kinds of results seen, as `<batch kind> <operation> <status>`, and the statuses of other replies. */
  readonly seen = new Set<string>();
  readonly #released: Released;
  readonly #options: Partial<KvOptions>;
  #old: Opened;
  #today: Opened;

  constructor(released: Released, options: Partial<KvOptions>) {
    this.#released = released;
    this.#options = options;
    this.#old = released.found(released.release, options);
    this.#today = today.found(released.release, options, new SpoilingStorage());
  }

  get machine(): KvStateMachine {
    return this.#today.machine;
  }

  apply(command: Uint8Array, stampMs: number, beginsEntry = true): Reply {
    const expected = this.#old.machine.apply(command, stampMs, beginsEntry);
    const reply = this.machine.apply(command, stampMs, beginsEntry);
    if (reply.status === 'ok' && expected.status === 'ok') {
      assert.equal(hex(encodeResults(reply.results)), hex(this.#released.encodeResults(expected.results)));
      this.#inspect(command, reply);
    } else {
      assert.deepEqual(reply, expected);
      this.seen.add(reply.status);
    }
    this.#compare(prefixRange(namespaces.record));
    // After a TTL is extended, a running machine can keep its earlier deadline.
    const [now, old] = [this.#today, this.#old].map(({ machine }) => machine.nextDeadlineMs() ?? Infinity);
    assert.ok(now! <= old!, `the next deadline is ${now}, but was ${old}`);
    assert.deepEqual(deadlineOf(this.#today, stampMs), deadlineOf(this.#old, stampMs));
    return reply;
  }

  /** Compares everything that is stored, including sessions and the history. */
  save(): void {
    for (const { machine } of [this.#old, this.#today]) machine.save();
    this.#compare({ start: '\0', end: '\xff' });
    assert.deepEqual(retainedBy(this.#today), retainedBy(this.#old));
  }

  /** The released build continues on a copy of today's storage, as after a rollback. */
  restart(): void {
    this.save();
    this.#old = this.#released.open(this.#options, this.#today.storage.copy());
    this.#today = today.open(this.#options, this.#today.storage);
    assert.equal(this.machine.nextDeadlineMs(), this.#old.machine.nextDeadlineMs());
  }

  #compare(range: { start: string; end: string }): void {
    assert.deepEqual(entriesOf(this.#today, range), entriesOf(this.#old, range));
    assert.equal(this.machine.stateHash(), this.#old.machine.stateHash());
  }

  /** Records the statuses, and checks that each transaction's result object matches its encoding. */
  #inspect(command: Uint8Array, { results }: Extract<Reply, { status: 'ok' }>): void {
    const batch = decodeCommand(command, this.#released.release);
    assert(batch?.command === 'batch');
    for (const [i, { status, version, value, outcome }] of results.entries()) {
      const op: Op | undefined = batch.ops[i];
      this.seen.add(`${batch.atomic ? 'atomic' : 'plain'} ${op?.op} ${status}`);
      if (op?.op !== 'transaction' || op.transaction === null || value === undefined || outcome === undefined)
        continue;
      assert.deepEqual(comparable(outcome), comparable(decodeResult(op.transaction, version, value)));
    }
  }
}

function comparable(value: unknown): unknown {
  if (value instanceof Uint8Array) return hex(value);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, comparable(field)]));
}
