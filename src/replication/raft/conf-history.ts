import { assert } from '../../base/assert.ts';
import type { ConfState } from './types.ts';

/**
 * The membership configurations in the log. A configuration is active as soon as its entry is appended,
 * committed or not (paper §6), so truncating the log restores the previous one.
 */
export class ConfHistory {
  /** Ordered by index. The first configuration applies to the lowest index that can be queried. */
  #changes: { readonly index: number; readonly conf: ConfState }[];

  constructor(index: number, conf: ConfState) {
    this.#changes = [{ index, conf }];
  }

  get active(): ConfState {
    return this.#last().conf;
  }

  /** The log index of the active configuration. */
  get activeIndex(): number {
    return this.#last().index;
  }

  at(index: number): ConfState {
    const found = this.#changes.findLast((change) => change.index <= index);
    assert(found !== undefined, `the configuration at ${index} is known`);
    return found.conf;
  }

  append(index: number, conf: ConfState): void {
    assert(index > this.activeIndex, 'configurations are appended in log order');
    this.#changes.push({ index, conf });
  }

  /** Drops the configurations at `index` and later. Returns true if the active configuration changed. */
  truncateFrom(index: number): boolean {
    const before = this.#changes.length;
    while (this.#changes.length > 1 && this.activeIndex >= index) this.#changes.pop();
    return this.#changes.length !== before;
  }

  /** Drops the configurations that are only needed for indexes below `index`. */
  compact(index: number): void {
    const first = this.#changes.findLastIndex((change) => change.index <= index);
    if (first > 0) this.#changes = this.#changes.slice(first);
  }

  reset(index: number, conf: ConfState): void {
    this.#changes = [{ index, conf }];
  }

  #last(): { readonly index: number; readonly conf: ConfState } {
    const last = this.#changes.at(-1);
    assert(last !== undefined, 'there is always a configuration');
    return last;
  }
}
