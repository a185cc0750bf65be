/**
 * A hash, list, set, sorted set or stream, decoded for the requests of one batch. The value of its record is:
 *
 *      0  length    u64   the number of elements
 *      8  bytes     u64   the size of the contents, which quotas count
 *     16  id        u64   names the pages; 0 if there have never been any
 *     24  the last page number, `meta`, and the trees (`tree.ts`)
 *
 * Changes stay in this object until `encode` and `writePages`, so a request that fails leaves no trace once the object is dropped.
 */
import { bufferOf } from '../../base/buffer-of.ts';
import { textOf } from '../../base/byte-strings.ts';
import { writeUint53 } from '../binary.ts';
import { COLLECTION, collectionId, rawValue, type CollectionType } from '../keys/records.ts';
import { hashText, Malformed, Reader, sortable32, Writer } from '../../api/redis/encoding.ts';
import type { PageStore } from './pages.ts';
import { bytesOfNode, copyNode, decodeNode, Tree, type Node, type Pages } from './tree.ts';
import { COST, costOfBytes, costOfComparing, type Work } from './work.ts';

const TREES: Readonly<Record<CollectionType, number>> = { hash: 1, list: 1, set: 1, zset: 2, stream: 5 };

export class Collection implements Pages {
  readonly type: CollectionType;
  readonly work: Work;
  /** What the type stores apart from its trees. */
  meta = '';
  /** The first has one entry per element. */
  readonly trees: [Tree, ...Tree[]];
  id = 0;
  /** The decoded `meta` of a stream, which is kept so that it is decoded once. */
  view: object | undefined = undefined;
  #lastPage = 0;
  readonly #store: PageStore;
  /** Null until there is a page. Most collections never have one. */
  #nodes: Map<number, Node> | null = null;
  /** A page that is listed here but not in `#nodes` has been freed. */
  #changed: Set<number> | null = null;
  /** The pages that the current request has created or has been charged for. */
  #used: Set<number> | null = null;

  /** Without a record, the collection is empty. */
  constructor(type: CollectionType, store: PageStore, work: Work, record?: Uint8Array) {
    this.type = type;
    this.#store = store;
    this.work = work;
    const reader =
      record && new Reader(bufferOf(rawValue(record)).toString('latin1', COLLECTION.headerBytes));
    if (record !== undefined && reader !== undefined) {
      this.id = collectionId(record);
      this.#lastPage = reader.number();
      this.meta = reader.text();
    }
    this.trees = [new Tree(this, reader)];
    while (this.trees.length < TREES[type]) this.trees.push(new Tree(this, reader));
  }

  get length(): number {
    return this.trees[0].count;
  }

  get bytes(): number {
    return this.trees.reduce((sum, { bytes }) => sum + bytes, this.meta.length);
  }

  /** Prepares the decoded collection for another request, which is charged as if it had decoded the record itself. */
  reopen(): this {
    this.#used = null;
    for (const tree of this.trees) tree.reopen();
    return this;
  }

  load(page: number): Node {
    let node = this.#nodes?.get(page);
    let readBytes = 0;
    if (node === undefined) {
      const bytes = this.#store.read(this.id, page);
      if (bytes === undefined) throw new Malformed();
      node = decodeNode(new Reader(textOf(bytes)), page);
      (this.#nodes ??= new Map()).set(page, node);
      readBytes = bytes.length;
    }
    const used = (this.#used ??= new Set());
    if (used.has(page)) return node;
    used.add(page);
    this.work.usePage({
      isLeaf: node.isLeaf,
      entries: node.keys.length,
      bytes: bytesOfNode(node),
      readBytes,
    });
    return node;
  }

  save(node: Node): boolean {
    if (node.page === 0) (this.#used ??= new Set()).add((node.page = ++this.#lastPage));
    (this.#nodes ??= new Map()).set(node.page, node);
    const { size } = (this.#changed ??= new Set());
    return this.#changed.add(node.page).size > size;
  }

  free(node: Node): void {
    if (node.page === 0) return;
    this.#nodes?.delete(node.page);
    (this.#changed ??= new Set()).add(node.page);
    node.page = 0;
  }

  /** Returns the value for the record, in the memory of `Writer`. Takes an id if the collection needs its first page. */
  encode(): Uint8Array {
    for (const tree of this.trees) tree.placeRoot();
    if (this.id === 0 && (this.#nodes?.size ?? 0) > 0) this.id = ++this.#store.lastId;
    const writer = new Writer(COLLECTION.headerBytes);
    writer.number(this.#lastPage);
    writer.text(this.meta);
    for (const tree of this.trees) tree.encode(writer);
    const value = writer.written();
    writeUint53(value, COLLECTION.length, this.length);
    writeUint53(value, COLLECTION.bytes, this.bytes);
    writeUint53(value, COLLECTION.id, this.id);
    return value;
  }

  /** Call this after `encode`, once the record is committed. */
  writePages(): void {
    if (this.#changed === null) return;
    for (const page of this.id === 0 ? [] : this.#changed) {
      const node = this.#nodes?.get(page);
      // A later request may change the node and then fail.
      this.#store.write(this.id, page, node === undefined ? null : copyNode(node));
    }
    this.#changed = null;
  }

  copy(): Collection {
    const copy = new Collection(this.type, this.#store, this.work);
    copy.meta = this.meta;
    for (const [index, tree] of this.trees.entries()) {
      // Appending keeps the order of the keys, and the splits derive correct bounds from them.
      const target = copy.trees[index] as Tree;
      tree.scan(0, tree.count, false, (key, value) => target.insertAt(target.count, key, value));
    }
    return copy;
  }
}

const HASHED = 'h';
const HASH_BYTES = 4;

/**
 * The first tree of a hash, set or sorted set, as a map. While it fits into one node it keeps the order of insertion, as Redis does.
 * From then on, each key starts with its hash: that makes a SCAN cursor a plain number, and keeps the keys in branches short however
 * long the members are.
 */
export class Dictionary {
  readonly collection: Collection;
  readonly #tree: Tree;

  constructor(collection: Collection) {
    this.collection = collection;
    this.#tree = collection.trees[0];
  }

  get size(): number {
    return this.#tree.count;
  }

  get isHashed(): boolean {
    return this.collection.meta === HASHED;
  }

  get(key: string): string | undefined {
    if (this.isHashed) return this.#tree.get(this.#hashed(key));
    const index = this.#indexOf(key);
    return index < 0 ? undefined : this.#tree.valueAt(index);
  }

  /** Returns the previous value. */
  set(key: string, value: string): string | undefined {
    const tree = this.#tree;
    if (this.isHashed) return tree.set(this.#hashed(key), value);
    const index = this.#indexOf(key);
    const old = index < 0 ? undefined : tree.valueAt(index);
    if (index < 0) tree.insertAt(tree.count, key, value);
    else tree.replaceAt(index, value);
    if (tree.leafKeys === null) {
      const entries = this.entries();
      tree.remove(0, tree.count);
      this.collection.meta = HASHED;
      for (const entry of entries) this.set(...entry);
    }
    return old;
  }

  /** Returns the previous value. */
  delete(key: string): string | undefined {
    if (this.isHashed) return this.#tree.delete(this.#hashed(key));
    const index = this.#indexOf(key);
    if (index < 0) return undefined;
    const old = this.#tree.valueAt(index);
    this.#tree.remove(index, index + 1);
    return old;
  }

  entries(from = 0, to = this.size): [key: string, value: string][] {
    const entries: [string, string][] = [];
    const skipped = this.isHashed ? HASH_BYTES : 0;
    this.#tree.scan(from, to, false, (key, value) => entries.push([key.slice(skipped), value]));
    return entries;
  }

  /** Returns about `count` entries whose hashes are at least `cursor`, and the cursor of the rest: 0 if there is none. */
  page(cursor: number, count: number): { entries: [key: string, value: string][]; cursor: number } {
    const tree = this.#tree;
    if (!this.isHashed) return { entries: this.entries(), cursor: 0 };
    const from = cursor > 0xffff_ffff ? this.size : tree.rank(sortable32(cursor));
    if (from + count >= this.size) return { entries: this.entries(from), cursor: 0 };
    // Entries with the same hash belong to one page.
    const next = hashText(tree.keyAt(from + count - 1).slice(HASH_BYTES)) + 1;
    const to = next > 0xffff_ffff ? this.size : tree.rank(sortable32(next));
    return { entries: this.entries(from, to), cursor: to === this.size ? 0 : next };
  }

  #hashed(key: string): string {
    this.collection.work.charge(costOfBytes(key.length));
    return sortable32(hashText(key)) + key;
  }

  #indexOf(key: string): number {
    this.collection.work.charge(COST.element + this.size + costOfComparing(key.length));
    return (this.#tree.leafKeys as readonly string[]).indexOf(key);
  }
}
