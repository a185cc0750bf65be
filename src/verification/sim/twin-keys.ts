import type { Prng } from '../../base/prng.ts';
import type { KvStateMachine } from '../../kv/machine.ts';
import {
  oneKey,
  type Selection,
  type Transaction,
  type TransactionStep,
} from '../../kv/transactions/transaction.ts';
import type { WriteOp, WriteResult } from '../../service/kv-service.ts';

const TWINS = ['twin-a', 'twin-b'] as const;

const get = (key: string): TransactionStep => {
  const bounds = { modifiedMin: 0, modifiedMax: 0, createdMin: 0, createdMax: 0 };
  const selection: Selection = {
    ...{ range: oneKey(key), limit: 0, sortedBy: 'key', isDescending: false, what: 'all' },
    ...bounds,
  };
  return { step: 'get', selection };
};

/** Two keys that are only changed together: whoever finds them apart has seen the half of a transaction, or one that was executed twice. */
export class TwinKeys {
  #written = 0;
  #unsure = 0;
  /** How often the keys had been changed when a transaction found them. */
  readonly #found = new Set<number>();

  /** Writes both, or neither if they were changed more often than some number; `done` tells what is wrong with a result. */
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
    const transaction: Transaction = {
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

  /** What is wrong with the keys in the end; null: nothing. */
  check(machine: Pick<KvStateMachine, 'get'>): string | null {
    const [a, b] = TWINS.map((key) => machine.get(key, { withHistory: true }));
    const changes = a?.history?.changes ?? 0;
    if (changes !== (b?.history?.changes ?? 0) || a?.history?.modified !== b?.history?.modified)
      return 'two keys that are changed together are apart';
    const isPossible = changes >= this.#written && changes <= this.#written + this.#unsure;
    return isPossible
      ? null
      : `${this.#written} transactions, and perhaps ${this.#unsure} more, were executed ${changes} times`;
  }

  #answered(bound: number, { status, outcome }: WriteResult): string | null {
    if (outcome === undefined) return `a transaction ended as ${status}`;
    const { held, results } = outcome;
    const [a, b] = results.map((result) => (result.step === 'get' ? result.found[0] : undefined));
    const changes = a?.changes ?? 0;
    if (changes !== (b?.changes ?? 0) || a?.modified !== b?.modified)
      return 'a transaction has found the half of another one';
    if (held !== changes > bound) return 'a transaction went the way that its conditions do not lead to';
    if (held) return null;
    this.#written++;
    if (this.#found.has(changes)) return 'two transactions have changed the same';
    this.#found.add(changes);
    return null;
  }
}
