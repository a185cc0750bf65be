/**
 * Owns what consecutive Redis requests of a batch share: their decoded keys. When it discards them, it also lets the page cache store
 * the pages that exceed its limit.
 *
 * A request changes the decoded keys in place. They are kept only if it commits and another Redis request follows, so a request that
 * fails needs no cleanup.
 */
import type { Op } from '../../api/ops.ts';
import type { OpResult } from '../../api/replies.ts';
import { assert } from '../../base/assert.ts';
import type { PageStore } from '../pages/pages.ts';
import type { RedisScope } from '../txn/txn.ts';
import type { Slot } from './slot.ts';
import { KnownSlots } from './known-slots.ts';

export class BatchCache implements RedisScope {
  readonly #pages: PageStore;
  #slots = new KnownSlots();
  #isRunning = false;
  #matchesStore = true;

  constructor(pages: PageStore) {
    this.#pages = pages;
  }

  run(apply: (op: Op) => OpResult, op: Op, next: Op | undefined): OpResult {
    this.#isRunning = true;
    // An exception ends the process or quarantines the state, and then no further page should be stored.
    const result = apply(op);
    this.#isRunning = false;
    if (!this.#matchesStore || next?.op !== 'redis') this.discard();
    return result;
  }

  /** Lends the decoded keys to the current request. With `startsEmpty`, it gets none from earlier requests. */
  begin(startsEmpty: boolean): KnownSlots {
    assert(this.#isRunning, 'a Redis request of the log runs inside BatchCache.run');
    if (startsEmpty) this.discard();
    this.#matchesStore = false;
    return this.#slots;
  }

  /** Commits the pages of the changed keys, after the transaction has committed their records. */
  commit(changed: readonly Slot[], hasFlushed: boolean): void {
    for (const { type, value } of changed) if (type !== null && typeof value === 'object') value.writePages();
    // FLUSHDB and FLUSHALL remove keys without updating all their slots.
    this.#matchesStore = !hasFlushed;
  }

  /** Call this before and after changing a collection outside a request. */
  discard(): void {
    this.#pages.endBatch();
    this.#slots = new KnownSlots();
    this.#matchesStore = true;
  }
}
