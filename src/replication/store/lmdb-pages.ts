/**
 * Verifies LMDB's tree of entries by reading the data file. A cursor cannot do this: it crashes the process on a damaged
 * page, never looks at the keys that guide lookups, and would map the whole file into memory.
 */
import fs from 'node:fs';
import { damageOfRead } from '../../common/damage.ts';
import { KvraftError } from '../../common/errors.ts';
import { LAST_KEY, POSITION_KEY } from './keys.ts';
import { LmdbDirectory } from './lmdb-directory.ts';
import { DATA_FILE, entryTree, freeTree } from './lmdb-file.ts';
import { BRANCH_PAGE, LEAF_PAGE, NODE, OVERFLOW, OVERFLOW_NODE, OVERFLOW_PAGE } from './lmdb-layout.ts';
import { PAGE, PAGE_TYPES, type Tree } from './lmdb-layout.ts';
import { decodePosition } from './position-record.ts';
import { openValue } from './sealed-value.ts';
import type { RangeOptions, StateKey } from './store.ts';

export interface VerifiedPages {
  readonly bytes: number;
  /** The key at which to continue, or null after the last one. */
  readonly next: StateKey | null;
}

/**
 * Verifies about `bytesMax` of an environment, starting at a key. If the environment is open, the caller must hold a read
 * transaction. `scanned` is a range whose values the caller verifies itself; the check then ends after that range. Throws `STORE_DAMAGED`.
 */
export function verifyPages(
  directory: string,
  from: StateKey,
  bytesMax: number,
  scanned?: RangeOptions,
): VerifiedPages {
  return withDataFile(directory, (file, path) => new TreeCheck(file, path, from, bytesMax, scanned).run());
}

/**
 * Like `verifyPages`, for a store that is not open. Returns the key at which to continue, or null after it has verified the
 * last entry and the pages of the free list. A store that does not exist yet passes.
 */
export function verifyClosedStore(directory: string, from: StateKey, bytesMax: number): StateKey | null {
  const states = new LmdbDirectory(directory);
  try {
    const name = states.current();
    if (name === null) return null;
    return withDataFile(states.path(name), (file, path) => {
      const check = new TreeCheck(file, path, from, bytesMax);
      const { next } = check.run();
      if (next === null) check.verifyStructure(freeTree(file, path));
      return next;
    });
  } catch (error) {
    throw damageOfRead(error) ?? error;
  }
}

function withDataFile<Result>(directory: string, use: (file: number, path: string) => Result): Result {
  const path = `${directory}/${DATA_FILE}`;
  const file = fs.openSync(path, 'r');
  try {
    return use(file, path);
  } finally {
    fs.closeSync(file);
  }
}

interface Node {
  /** The offset in the page. */
  readonly at: number;
  readonly key: StateKey;
}

class TreeCheck {
  readonly #file: number;
  readonly #path: string;
  readonly #from: StateKey;
  readonly #bytesMax: number;
  readonly #scanned: RangeOptions | undefined;
  readonly #tree: Tree;
  readonly #fileBytes: number;
  #bytes = 0;

  constructor(file: number, path: string, from: StateKey, bytesMax: number, scanned?: RangeOptions) {
    this.#file = file;
    this.#path = path;
    this.#from = from;
    this.#bytesMax = bytesMax;
    this.#scanned = scanned;
    this.#tree = entryTree(file, path);
    this.#fileBytes = fs.fstatSync(file).size;
  }

  run(): VerifiedPages {
    const next = this.#subtree(this.#tree.root, this.#tree.depth, '', LAST_KEY);
    return { bytes: this.#bytes, next: next === LAST_KEY ? null : next };
  }

  /** Verifies the branch and leaf pages of another tree in the file, but not its keys and values. */
  verifyStructure({ root, depth, pageSize }: Tree): void {
    if (depth === 0) return;
    const isLeaf = depth === 1;
    const page = this.#read(root, isLeaf ? LEAF_PAGE : BRANCH_PAGE, pageSize);
    const nodes = nodesOf(page, isLeaf, '');
    if (nodes === null) throw this.#damaged(root);
    if (isLeaf) return;
    for (const { at } of nodes)
      this.verifyStructure({ root: page.readUIntLE(at, 6), depth: depth - 1, pageSize });
  }

  /** Verifies a subtree whose keys must be from `low` up to, but excluding, `high`. Returns the key at which it stopped early. */
  #subtree(number: number, depth: number, low: StateKey, high: StateKey): StateKey | null {
    const isLeaf = depth === 1;
    const page = this.#read(number, isLeaf ? LEAF_PAGE : BRANCH_PAGE, this.#tree.pageSize);
    const nodes = nodesOf(page, isLeaf, low);
    if (nodes === null || depth < 1) throw this.#damaged(number);
    for (const [index, node] of nodes.entries()) {
      const end = nodes[index + 1]?.key ?? high;
      if (node.key < low || node.key >= end) throw this.#damaged(number);
      if (end <= this.#from) continue;
      if (node.key > this.#from && this.#bytes >= this.#bytesMax) return node.key;
      const next = isLeaf
        ? this.#entry(page, node)
        : this.#subtree(page.readUIntLE(node.at, 6), depth - 1, node.key, end);
      if (next !== null) return next;
    }
    return null;
  }

  /** The entries next to a scanned range are verified too, because damage may have moved their keys out of it. */
  #entry(page: Buffer, node: Node): StateKey | null {
    const { start = LAST_KEY, end = LAST_KEY } = this.#scanned ?? {};
    if (node.key < start || node.key >= end) this.#verifyValue(page, node);
    return node.key >= end ? LAST_KEY : null;
  }

  #verifyValue(page: Buffer, { at, key }: Node): void {
    const start = at + NODE.key + key.length;
    const bytes = page.readUInt32LE(at + NODE.valueBytes);
    let value = page.subarray(start, start + bytes);
    if (page.readUInt16LE(at + NODE.flags) === OVERFLOW_NODE) {
      const first = Number(page.readBigUInt64LE(start + OVERFLOW.firstPage));
      value = this.#read(first, OVERFLOW_PAGE, PAGE.headerBytes + bytes).subarray(PAGE.headerBytes);
    }
    if (key === POSITION_KEY) decodePosition(value, this.#path);
    else openValue(key, value);
  }

  #read(number: number, type: number, bytes: number): Buffer {
    const offset = number * this.#tree.pageSize;
    if (offset + bytes > this.#fileBytes) throw this.#damaged(number);
    const page = Buffer.allocUnsafe(bytes);
    const isValid =
      fs.readSync(this.#file, page, 0, bytes, offset) === bytes &&
      Number(page.readBigUInt64LE(PAGE.number)) === number &&
      (page.readUInt16LE(PAGE.flags) & PAGE_TYPES) === type;
    if (!isValid) throw this.#damaged(number);
    this.#bytes += bytes;
    return page;
  }

  #damaged(number: number): KvraftError {
    const message = `${this.#path} is damaged at page ${number}: rebuild this server from the others`;
    return new KvraftError('STORE_DAMAGED', message);
  }
}

/**
 * Returns the nodes of a page, or null if it is malformed. LMDB leaves no gaps between nodes, so their total size shows
 * whether one is missing. It ignores the first key of a branch page, which stands for `low`.
 */
function nodesOf(page: Buffer, isLeaf: boolean, low: StateKey): Node[] | null {
  const offsetsEnd = PAGE.headerBytes + page.readUInt16LE(PAGE.offsetBytes);
  const nodesFrom = PAGE.headerBytes + page.readUInt16LE(PAGE.nodesFrom);
  if (offsetsEnd % 2 !== 0 || offsetsEnd > nodesFrom || nodesFrom >= page.length) return null;
  const nodes: Node[] = [];
  let bytes = 0;
  for (let slot = PAGE.headerBytes; slot < offsetsEnd; slot += 2) {
    const at = PAGE.headerBytes + page.readUInt16LE(slot);
    if (at < nodesFrom || at + NODE.key > page.length) return null;
    const keyEnd = at + NODE.key + page.readUInt16LE(at + NODE.keyBytes);
    const end = keyEnd + (isLeaf ? bytesAfterKey(page, at) : 0);
    if (end > page.length) return null;
    bytes += end - at + (end % 2);
    nodes.push({
      at,
      key: isLeaf || nodes.length > 0 ? page.toString('latin1', at + NODE.key, keyEnd) : low,
    });
  }
  return nodesFrom + bytes === page.length ? nodes : null;
}

/** The size of the value, or of its location, in a leaf's node. Infinity if the node has invalid flags. */
function bytesAfterKey(page: Buffer, at: number): number {
  const flags = page.readUInt16LE(at + NODE.flags);
  if (flags === 0) return page.readUInt32LE(at + NODE.valueBytes);
  return flags === OVERFLOW_NODE ? OVERFLOW.bytes : Infinity;
}
