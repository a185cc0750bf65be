import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import type { Share } from '../format/history-shares.ts';
import { namespaces } from '../format/namespaces.ts';

const KEY: StateKey = `${namespaces.machine}lastingChanges`;

/**
 * For each log of the history, the version of the last change that is not brief. Until that one is compacted, the log keeps its
 * usual limits. The state hash leaves this out, because a server's configuration decides whether the changes of caches are brief.
 */
export class LastingChanges implements Record<Share, number> {
  main = 0;
  redis = 0;
  readonly #storage: StateStorage;

  constructor(storage: StateStorage) {
    this.#storage = storage;
  }

  save(): void {
    this.#storage.put(KEY, Buffer.from(JSON.stringify([this.main, this.redis]), 'latin1'));
  }

  /** In a state from before release 6, any change up to its `version` may be lasting. */
  load(version: number): void {
    const saved = this.#storage.get(KEY);
    [this.main, this.redis] =
      saved === undefined
        ? [version, version]
        : (JSON.parse(Buffer.from(saved).toString('latin1')) as [number, number]);
  }
}
