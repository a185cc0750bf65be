import type { Logger } from '../base/logger.ts';
import type { RawNode } from '../raft/raw-node.ts';

interface LostEntriesParts {
  readonly node: Pick<RawNode, 'lastIndex' | 'lostIndex'>;
  readonly logger: Logger;
}

/**
 * Detects that entries which this server acknowledged are gone, for example after an older copy of its data
 * directory was restored. This is detectable only under the same leader: the next leader resends the entries,
 * and whatever else was lost goes unnoticed.
 */
export class LostEntries {
  readonly #parts: LostEntriesParts;
  #isLogged = false;

  constructor(parts: LostEntriesParts) {
    this.#parts = parts;
  }

  /** Why this server must not continue, or empty if no entries were lost. */
  get waiting(): string {
    const { lastIndex, lostIndex } = this.#parts.node;
    if (lostIndex === 0) return '';
    return (
      `to be rebuilt from the others: it has acknowledged entries up to ${lostIndex}, but its log ends at ${lastIndex}; ` +
      'its data directory is an older copy, or its disk lost synced data'
    );
  }

  tick(): void {
    const { waiting } = this;
    if (this.#isLogged || waiting === '') return;
    this.#isLogged = true;
    this.#parts.logger.error({}, `this server is waiting ${waiting}`);
  }
}
