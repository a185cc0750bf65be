/** The committed pages that are kept as nodes: all that the storage does not have yet, and some that were used recently. */
import { CachedPage } from './cached-page.ts';
import type { Leaf } from './leaf.ts';
import type { Node } from './node.ts';

/** The limit for the branches that the storage has too. It covers about a million small elements. */
const BRANCH_BYTES_MAX = 4 * 1024 * 1024;
/** The memory of further replaced leaves is left to the garbage collector. */
const RETIRED_MAX = 256;

/** Pages in the order in which they were added. Unlike a `Set`, it finds the oldest at once after many deletions. */
class Queue {
  oldest: CachedPage | null = null;
  bytes = 0;
  #newest: CachedPage | null = null;

  add(cached: CachedPage): void {
    cached.older = this.#newest;
    if (this.#newest === null) this.oldest = cached;
    else this.#newest.newer = cached;
    this.#newest = cached;
    this.bytes += cached.bytes;
  }

  delete(cached: CachedPage): void {
    const { older, newer } = cached;
    if (older === null) this.oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
    cached.older = cached.newer = null;
    this.bytes -= cached.bytes;
  }
}

export class PageCache {
  /** The pages that the storage does not have yet. */
  readonly #unwritten = new Queue();
  readonly #branches = new Queue();
  readonly #leaves = new Queue();
  /** By collection and page number. */
  readonly #pages = new Map<number, Map<number, CachedPage>>();
  /** Leaves that have left the cache. A request may still use them. */
  readonly #retired: Leaf[] = [];

  /** Follow `newer` from this page to visit all unwritten ones. */
  get oldestUnwritten(): CachedPage | null {
    return this.#unwritten.oldest;
  }

  get unwrittenBytes(): number {
    return this.#unwritten.bytes;
  }

  get(id: number, page: number): CachedPage | undefined {
    return this.#pages.get(id)?.get(page);
  }

  pagesOf(id: number): CachedPage[] {
    return [...(this.#pages.get(id)?.values() ?? [])];
  }

  /** Adds a page that is not cached, as a written one. `checksum` is that of the stored page. */
  add(id: number, node: Node, checksum: number | null): CachedPage {
    const cached = new CachedPage(id, node, checksum);
    this.#pages.getOrInsertComputed(id, newMap).set(node.page, cached);
    cached.bytes = node.memoryBytes;
    this.#writtenLike(node).add(cached);
    return cached;
  }

  /** Commits a page's own node, or another in its place. */
  change(cached: CachedPage, node: Node): void {
    const old = cached.commit(node);
    if (old !== node) this.#retire(old);
    if (cached.isWritten) {
      this.#writtenLike(old).delete(cached);
      this.#unwritten.add(cached);
    }
    const bytes = node.memoryBytes;
    this.#unwritten.bytes += bytes - cached.bytes;
    cached.bytes = bytes;
    cached.isWritten = cached.isHashed = false;
  }

  /** Call this when the storage has an unwritten page. */
  written(cached: CachedPage): void {
    const node = cached.committed;
    if (node.isLeaf && node.holdsStrings) return this.remove(cached);
    this.#unwritten.delete(cached);
    cached.isWritten = true;
    this.#writtenLike(node).add(cached);
  }

  remove(cached: CachedPage): void {
    const node = cached.close();
    const pages = this.#pages.get(cached.id) as Map<number, CachedPage>;
    pages.delete(cached.page);
    if (pages.size === 0) this.#pages.delete(cached.id);
    (cached.isWritten ? this.#writtenLike(node) : this.#unwritten).delete(cached);
    this.#retire(node);
  }

  /** Removes the oldest written pages. Leaves can take the part of `bytesMax` that the unwritten pages do not. */
  evict(bytesMax: number): void {
    this.#shorten(this.#branches, BRANCH_BYTES_MAX);
    this.#shorten(this.#leaves, bytesMax - this.#unwritten.bytes);
  }

  /** Reuses the memory of the leaves that have left the cache. Call this only between requests. */
  recycle(): void {
    // A borrower can have committed its leaf again, or have made it an inline root.
    for (let leaf = this.#retired.pop(); leaf !== undefined; leaf = this.#retired.pop())
      if (leaf.cached === null && leaf.page !== 0) leaf.recycle();
  }

  #writtenLike({ isLeaf }: Node): Queue {
    return isLeaf ? this.#leaves : this.#branches;
  }

  #shorten(queue: Queue, bytesMax: number): void {
    while (queue.bytes > bytesMax && queue.oldest !== null) this.remove(queue.oldest);
  }

  #retire(node: Node): void {
    if (node.isLeaf && node.isReusable && this.#retired.length < RETIRED_MAX) this.#retired.push(node);
  }
}

const newMap = (): Map<number, CachedPage> => new Map();
