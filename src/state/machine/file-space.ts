import type { SpaceLevel, SpaceUser } from '../../common/state-machine.ts';
import type { History } from '../history/history.ts';
import type { Quotas } from '../keys/quotas.ts';
import type { PageStore } from '../pages/pages.ts';
import type { Thoroughness } from '../values/garbage.ts';
import type { ValueStorage } from '../values/value-storage.ts';

/** The disk space of the state machine's files. It differs between servers, and no command depends on it. */
export class FileSpace implements SpaceUser {
  readonly #values: ValueStorage;
  readonly #history: History;
  readonly #pages: Pick<PageStore, 'unwrittenBytes'>;
  readonly #quotas: Pick<Quotas, 'caches'>;
  localLevel: SpaceLevel = 'ample';
  /** The best level that a quorum has. The leader acts on it. */
  clusterLevel: SpaceLevel = 'ample';
  usableBytes = Infinity;
  freeBytes = Infinity;

  constructor(
    values: ValueStorage,
    history: History,
    pages: Pick<PageStore, 'unwrittenBytes'>,
    quotas: Pick<Quotas, 'caches'>,
  ) {
    this.#pages = pages;
    this.#values = values;
    this.#history = history;
    this.#quotas = quotas;
  }

  /** True if this server, as the leader, wants writes that add data to be refused. */
  get isNearlyFull(): boolean {
    return this.clusterLevel === 'nearly-full';
  }

  get hasCache(): boolean {
    return this.#quotas.caches.length > 0;
  }

  /** The bytes of the keys that the largest cache can evict. */
  get cacheBytes(): number {
    return Math.max(0, ...this.#quotas.caches.map(({ eviction }) => eviction.evictable.bytes));
  }

  /** The bytes of current values and of uncompacted history. The rest is freed as new changes arrive. */
  get bytesInUse(): number {
    const main = this.#history.main.uncompacted;
    const redis = this.#history.redis.uncompacted;
    const valueBytes = this.#values.bytesInUse(main.position, redis.position);
    return main.bytes + redis.bytes + valueBytes - main.removedValueBytes - redis.removedValueBytes;
  }

  /** The bytes of the current values in value files. */
  get liveValueBytes(): number {
    const { main, redis } = this.#history;
    return this.#values.bytesInUse(main.start, redis.start) - main.retainedBytes - redis.retainedBytes;
  }

  get hasHistory(): boolean {
    return this.#history.main.uncompacted.bytes + this.#history.redis.uncompacted.bytes > 0;
  }

  get hasSpares(): boolean {
    return this.#values.hasSpares;
  }

  get unsavedBytes(): number {
    return this.#pages.unwrittenBytes;
  }

  /** Ends the current files of the history, so that a later compaction can remove all that they hold. */
  sealHistory(): void {
    this.#history.main.seal();
    this.#history.redis.seal();
  }

  report(local: SpaceLevel, cluster: SpaceLevel): void {
    this.localLevel = local;
    this.clusterLevel = cluster;
    this.#history.conserveSpace(local !== 'ample' || cluster !== 'ample', cluster !== 'ample');
  }

  fitTo(usableBytes: number, freeBytes: number): void {
    this.usableBytes = usableBytes;
    this.freeBytes = freeBytes;
    this.#history.fitTo(usableBytes);
    this.#values.fitTo(usableBytes);
  }

  shed(): void {
    this.#history.dropAll();
  }

  /** The checkpoint of a full disk has no space for the history of its removals. Only a server has measured its disk, and can do without it. */
  shedIfFull(): void {
    if (this.usableBytes < Infinity && this.#values.isDiskFull()) this.shed();
  }

  /** Like `defragment`, but watches keep their most recent changes. */
  reclaim(isUrgent: boolean): void {
    this.#history.dropCompacted();
    this.#values.defragment(isUrgent ? 'urgent' : 'normal');
  }

  /** Starts freeing unused space now. The work is done by checkpoints, until `isDefragmenting` becomes false. */
  defragment(thoroughness?: Thoroughness): void {
    this.#history.dropCompacted(0);
    this.#values.defragment(thoroughness);
  }

  /** True if the last defragmentation has ended early, because its copies did not fit. */
  get hasLeftGarbage(): boolean {
    return this.#values.hasLeftGarbage;
  }

  get isDefragmenting(): boolean {
    return this.#values.isDefragmenting;
  }
}
