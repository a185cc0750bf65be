import { UNREAD } from './backend.ts';
import { POSITION_KEY } from './keys.ts';
import type { Direction, EntryTree, TreePage } from './lmdb-tree.ts';
import { scanKeys, valueKeyOf } from './long-keys.ts';
import { decodePosition, type PositionRecord } from './position-record.ts';
import type { RangeOptions, StateKey } from './store.ts';

const LARGE_VALUE_BYTES = 64 * 1024;

type Entries = Generator<[StateKey, Uint8Array], undefined>;

interface Cursor {
  readonly leaf: TreePage;
  readonly index: number;
}

/** Reads the entries of an environment. Every value is a copy. Keys and bounds can have any length. */
export class EnvReader {
  readonly #tree: () => EntryTree;
  readonly #onDamage: (error: Error) => void;

  /**
   * `tree` returns the state to read, which can change during a scan. A failed read is reported to `onDamage` before it is
   * thrown, because a connection's error handler may catch it.
   */
  constructor(tree: () => EntryTree, onDamage: (error: Error) => void = () => undefined) {
    this.#tree = tree;
    this.#onDamage = onDamage;
  }

  get(key: StateKey): Uint8Array | undefined {
    try {
      return this.#tree().get(valueKeyOf(key));
    } catch (error) {
      return this.#fail(error);
    }
  }

  positionRecord(where: string): PositionRecord {
    return decodePosition(this.get(POSITION_KEY), where);
  }

  /** With `mayLeaveOut`, large values are returned as `UNREAD`. */
  range(options: RangeOptions, mayLeaveOut = false): Entries {
    return scanKeys((range) => this.#entries(range, mayLeaveOut), options);
  }

  /** See `StateStorage`. */
  sampleKeys({ start, end }: Pick<RangeOptions, 'start' | 'end'>, count: number): StateKey[] {
    try {
      const tree = this.#tree();
      const [low, high] = [tree.shareBelow(start), tree.shareBelow(end)];
      const keys = Array.from({ length: count }, (_, at) =>
        tree.keyAtShare(low + ((high - low) * (at + 0.5)) / count),
      );
      return keys.filter(
        (key, at): key is StateKey => key !== null && key >= start && key < end && key !== keys[at - 1],
      );
    } catch (error) {
      return this.#fail(error);
    }
  }

  /** Also verifies the entries on both sides of the range, because damage may have moved their keys out of it. */
  *#entries({ start, end, reverse = false }: RangeOptions, mayLeaveOut: boolean): Entries {
    const direction = reverse ? -1 : 1;
    if (start >= end) return undefined;
    try {
      let tree = this.#tree();
      for (let at = firstEntry(tree, reverse ? end : start, direction); at !== null;) {
        const { leaf, index } = at;
        const key = leaf.page.key(index);
        if (key < start || key >= end) {
          tree.verifyKey(leaf, index, key);
          break;
        }
        const isLeftOut = mayLeaveOut && leaf.page.valueBytes(index) >= LARGE_VALUE_BYTES;
        if (isLeftOut) tree.verifyKey(leaf, index, key);
        yield [key, isLeftOut ? UNREAD : tree.value(leaf, index, key)];
        tree = this.#tree();
        at = tree.isCurrent(leaf)
          ? entryAt(tree, leaf, index + direction, direction)
          : firstEntry(tree, reverse ? key : `${key}\0`, direction);
      }
      return undefined;
    } catch (error) {
      return this.#fail(error);
    }
  }

  #fail(error: unknown): never {
    this.#onDamage(error as Error);
    throw error;
  }
}

/** Finds the first entry from a key on or, in reverse, the last one below it. Verifies the entry on the key's other side. */
function firstEntry(tree: EntryTree, key: StateKey, direction: Direction): Cursor | null {
  const leaf = tree.leafOf(key);
  if (leaf === null) return null;
  const found = leaf.page.search(key);
  const below = found >= 0 && leaf.page.compare(found, key) === 0 ? found - 1 : found;
  const index = direction > 0 ? below + 1 : below;
  tree.verifyKey(leaf, index - direction);
  return entryAt(tree, leaf, index, direction);
}

/** An index just outside the leaf stands for the nearest entry of the adjacent leaf. */
function entryAt(tree: EntryTree, leaf: TreePage, index: number, direction: Direction): Cursor | null {
  if (index >= 0 && index < leaf.page.count) return { leaf, index };
  const next = tree.sibling(leaf, direction);
  return next && { leaf: next, index: direction > 0 ? 0 : next.page.count - 1 };
}
