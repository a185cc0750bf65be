/**
 * The committed pages that are kept as nodes between batches: those that the storage does not have yet, and recently used branches.
 * A cached node never changes. Requests work on copies, so one that fails leaves nothing to undo.
 */
import type { Branch } from './branch.ts';
import type { Leaf } from './leaf.ts';
import type { Node } from './node.ts';

/** The limit for the branches that the storage has too. It covers about a million small elements. */
const BRANCH_BYTES_MAX = 4 * 1024 * 1024;
/** The memory of further replaced leaves is left to the garbage collector. */
const RETIRED_MAX = 1_024;

export interface CachedPage {
  readonly id: number;
  readonly isWritten: boolean;
  node: Node;
  /** The writer's own node in the current batch, for as long as it is the only other one that shares the memory of `node`. */
  original: Node | null;
  /** For an unwritten page, the checksum that the state hash has for it, or null if it has none. */
  checksum: number | null;
  /** False if `checksum` is that of an earlier node. */
  isHashed: boolean;
}

export class PageCache {
  /** The pages that the storage does not have yet, oldest first. */
  readonly unwritten = new Set<CachedPage>();
  unwrittenBytes = 0;
  /** The pages for which `isHashed` is false. */
  readonly unhashed = new Set<CachedPage>();
  /** By collection and page number. */
  readonly #pages = new Map<number, Map<number, CachedPage>>();
  /** The written pages, oldest first. */
  readonly #branches = new Set<CachedPage>();
  #branchBytes = 0;
  /** Leaves that have left the cache. The collections of the current batch may still have copies of them. */
  readonly #retired: Leaf[] = [];
  /** The pages that have had an `original` in this batch. An aborted request can leave its data in that node. */
  readonly #withOriginal: CachedPage[] = [];

  get(id: number, page: number): CachedPage | undefined {
    return this.#pages.get(id)?.get(page);
  }

  /** Returns a copy of a cached node, which is valid until `recycle`. */
  copyOf(id: number, page: number): Node | undefined {
    const cached = this.get(id, page);
    if (cached === undefined) return undefined;
    cached.original = null;
    return cached.node.copy();
  }

  pagesOf(id: number): CachedPage[] {
    return [...(this.#pages.get(id)?.values() ?? [])];
  }

  /** Adds a branch that equals the stored one. */
  addBranch(id: number, node: Branch): void {
    this.#branches.add(
      this.#add({ id, isWritten: true, node, original: null, checksum: null, isHashed: true }),
    );
    this.#branchBytes += node.memoryBytes;
    if (this.#branchBytes <= BRANCH_BYTES_MAX) return;
    // Finding the start of a set takes longer with each deletion, so this evicts many at once.
    for (const oldest of this.#branches) {
      this.remove(oldest);
      if (this.#branchBytes <= (7 / 8) * BRANCH_BYTES_MAX) return;
    }
  }

  /** Adds a node that replaces the stored page with this checksum. */
  addUnwritten(id: number, node: Node, checksum: number | null): void {
    const cached = this.#add({ id, isWritten: false, node, original: null, checksum, isHashed: false });
    this.unwritten.add(cached);
    this.unhashed.add(cached);
    this.unwrittenBytes += node.memoryBytes;
  }

  /** Replaces the node of an unwritten page with a lasting copy of `original`. */
  change(cached: CachedPage, node: Node, original: Node): void {
    this.unwrittenBytes += node.memoryBytes - cached.node.memoryBytes;
    // A queue changes one leaf in request after request, which is faster in memory that the processor has just used.
    if (cached.original === original && cached.node.isLeaf) cached.node.recycle();
    else this.#retire(cached.node);
    cached.node = node;
    if (cached.original === null) this.#withOriginal.push(cached);
    cached.original = original;
    if (cached.isHashed) this.unhashed.add(cached);
    cached.isHashed = false;
  }

  hashed(cached: CachedPage, checksum: number): void {
    cached.checksum = checksum;
    cached.isHashed = true;
    this.unhashed.delete(cached);
  }

  remove(cached: CachedPage): void {
    const { id, node } = cached;
    const pages = this.#pages.get(id) as Map<number, CachedPage>;
    pages.delete(node.page);
    if (pages.size === 0) this.#pages.delete(id);
    if (cached.isWritten) {
      this.#branches.delete(cached);
      this.#branchBytes -= node.memoryBytes;
    } else {
      this.unwritten.delete(cached);
      this.unhashed.delete(cached);
      this.unwrittenBytes -= node.memoryBytes;
      this.#retire(node);
    }
  }

  /** Reuses the memory of the leaves that have left the cache. Call this only when no copy of them is in use. */
  recycle(): void {
    for (let page = this.#withOriginal.pop(); page !== undefined; page = this.#withOriginal.pop())
      page.original = null;
    for (let leaf = this.#retired.pop(); leaf !== undefined; leaf = this.#retired.pop()) leaf.recycle();
  }

  #add(cached: CachedPage): CachedPage {
    const { id, node } = cached;
    const old = this.get(id, node.page);
    if (old !== undefined) this.remove(old);
    const pages = this.#pages.get(id);
    if (pages === undefined) this.#pages.set(id, new Map([[node.page, cached]]));
    else pages.set(node.page, cached);
    return cached;
  }

  #retire(node: Node): void {
    if (node.isLeaf && this.#retired.length < RETIRED_MAX) this.#retired.push(node);
  }
}
