import { fnv1a } from '../../base/fnv1a.ts';

/**
 * The number of calls with unknown outcomes after which a client starts a new chain, since all their orders are tried.
 */
const OPEN_MAX = 4;

const hashOf = (old: string, value: string): string => `${fnv1a(Buffer.from(old), Buffer.from(value))}`;

/**
 * A key that a single client updates with sequential put-hash calls. Each value is a hash of all earlier
 * calls, so a lost or duplicated call shows in the next response.
 */
export class HashChain {
  /** The possible values, each with the calls that may still take effect. */
  #states: { readonly value: string; readonly open: readonly string[] }[] = [{ value: '', open: [] }];

  /** True if so many outcomes are unknown that the client should start a new chain. */
  get isTangled(): boolean {
    return this.#states.some(({ open }) => open.length > OPEN_MAX);
  }

  /** Records a call that may take effect at any later time, or never. */
  unknown(value: string): void {
    this.#states = this.#states.map((state) => ({ ...state, open: [...state.open, value] }));
  }

  /** Records a call that returned `old`. Returns false if that is impossible. */
  answered(value: string, old: string): boolean {
    this.#states = this.#reachable()
      .filter((state) => state.value === old)
      .map(({ open }) => ({ value: hashOf(old, value), open }));
    return this.#states.length > 0;
  }

  /** Whether `value` is a possible final value. */
  mayBe(value: string): boolean {
    return this.#reachable().some((state) => state.value === value);
  }

  /** Returns all states reachable by applying any of the open calls in any order. */
  #reachable(): { value: string; open: readonly string[] }[] {
    const found = new Map<string, { value: string; open: readonly string[] }>();
    const visit = (value: string, open: readonly string[]): void => {
      const name = `${value}|${open.join()}`;
      if (found.has(name)) return;
      found.set(name, { value, open });
      open.forEach((call, at) => visit(hashOf(value, call), open.toSpliced(at, 1)));
    };
    for (const { value, open } of this.#states) visit(value, open);
    return [...found.values()];
  }
}
