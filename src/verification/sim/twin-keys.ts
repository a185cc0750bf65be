import type { Prng } from '../../base/prng.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import {
  oneKey,
  type Selection,
  type TransactionRequest,
  type TransactionStep,
} from '../../api/transaction.ts';
import type { WriteOp, WriteResult } from '../../server/service/kv-service.ts';

const TWINS = ['twin-a', 'twin-b'] as const;

const get = (key: string): TransactionStep => {
  const bounds = { modifiedMin: 0, modifiedMax: 0, createdMin: 0, createdMax: 0 };
  const selection: Selection = {
    ...{ range: oneKey(key), limit: 0, sortedBy: 'key', isDescending: false, what: 'all' },
    ...bounds,
  };
  return { step: 'get', selection };
};

/** Two keys that are only written together. If they differ, a transaction was partly visible or executed twice. */
export class TwinKeys {
  #written = 0;
  #unsure = 0;
  /** The values of the keys' change counter that the writing transactions have read. */
  readonly #found = new Set<number>();

  /**
   * Draws a transaction that writes both keys unless their change count exceeds a random bound. `done` checks
   * its result.
   */
  draw(prng: Prng): {
    readonly op: WriteOp;
    readonly done: (result: WriteResult | 'unknown') => string | null;
  } {
    const bound = prng.below(2 * (this.#written + this.#unsure) + 2);
    const value = Buffer.from(String(prng.uint32()));
    const gets = TWINS.map(get);
    const puts = TWINS.map((key): TransactionStep => ({
      step: 'put',
      key,
      value,
      lease: 0,
      withPrevious: false,
    }));
    const transaction: TransactionRequest = {
      conditions: [{ range: oneKey(TWINS[1]), by: 'changes', relation: 'greater', operand: bound }],
      ifHeld: gets,
      otherwise: [...gets, ...puts],
    };
    const done = (result: WriteResult | 'unknown'): string | null => {
      if (result !== 'unknown') return this.#answered(bound, result);
      this.#unsure++;
      return null;
    };
    return { op: { op: 'transaction', transaction }, done };
  }

  /** Checks the keys' final state. Returns the violation, or null. */
  check(machine: Pick<KvStateMachine, 'get'>): string | null {
    const [a, b] = TWINS.map((key) => machine.get(key, { withHistory: true }));
    const changes = a?.history?.changes ?? 0;
    if (changes !== (b?.history?.changes ?? 0) || a?.history?.modified !== b?.history?.modified)
      return 'two keys that are always written together differ';
    const isPossible = changes >= this.#written && changes <= this.#written + this.#unsure;
    return isPossible
      ? null
      : `${this.#written} transactions were acknowledged and ${this.#unsure} are unknown, but ${changes} were executed`;
  }

  #answered(bound: number, { status, outcome }: WriteResult): string | null {
    if (outcome === undefined) return `unexpected transaction status: ${status}`;
    const { held, results } = outcome;
    const [a, b] = results.map((result) => (result.step === 'get' ? result.found[0] : undefined));
    const changes = a?.changes ?? 0;
    if (changes !== (b?.changes ?? 0) || a?.modified !== b?.modified)
      return 'a transaction saw only half of another one';
    if (held !== changes > bound) return 'a transaction took the wrong branch for its conditions';
    if (held) return null;
    this.#written++;
    if (this.#found.has(changes)) return 'two transactions updated the same version of the keys';
    this.#found.add(changes);
    return null;
  }
}
