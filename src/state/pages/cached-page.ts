/**
 * A page in the `PageCache`. A request borrows its node and changes it in place, and the node records here how to undo each edit.
 *
 * An abort, a change that has no undo record, a second borrower and a read of the committed node all lead to `restore`: the borrower
 * keeps the node as its own, and the cache continues with a copy in which the edits are undone. So the borrower sees the same as if
 * it had read the page from the storage, and nothing else sees its edits.
 */
import type { Node } from './node.ts';
import type { Lender, Undo } from './undo.ts';

/** Beyond this many edits in one request, a copy of the node costs less than their records. */
const EDITS_MAX = 8;

export class CachedPage implements Lender {
  readonly id: number;
  readonly page: number;
  /** False until the storage has the committed node. */
  isWritten = true;
  /** The checksum that the state hash has for the page, or null if it has none. */
  checksum: number | null;
  /** False if `checksum` is that of an earlier version. */
  isHashed = true;
  /** The memory that the cache has counted. */
  bytes = 0;
  /** The neighbours in a queue of the cache. */
  older: CachedPage | null = null;
  newer: CachedPage | null = null;
  #node: Node;
  #isLent = false;
  #lastEdit: Undo | null = null;
  #edits = 0;

  constructor(id: number, node: Node, checksum: number | null) {
    this.id = id;
    this.page = node.page;
    this.checksum = checksum;
    this.#node = node;
    node.cached = this;
  }

  /** The node without uncommitted edits. Do not change it, and do not keep it. */
  get committed(): Node {
    this.rollBack();
    return this.#node;
  }

  /** Returns the node, for one borrower to read and change until `release` or `commit`. */
  lend(): Node {
    if (this.#isLent) this.restore();
    this.#isLent = true;
    return this.#node;
  }

  record(undo: Undo): void {
    if (this.#edits++ === EDITS_MAX) return this.restore();
    undo.previous = this.#lastEdit;
    this.#lastEdit = undo;
  }

  restore(): void {
    const node = this.#node.copy();
    for (let undo = this.#lastEdit; undo !== null; undo = undo.previous) undo.applyTo(node);
    // An edit that was undone can have left the leaf with more memory than the cache has counted.
    this.commit(node.memoryBytes > this.bytes ? node.copy() : node);
  }

  rollBack(): void {
    if (this.#lastEdit !== null) this.restore();
  }

  release(): void {
    this.rollBack();
    this.#isLent = false;
  }

  /** Makes a node the committed one, with all its edits, and ends the loan. Returns the node that it replaces, which can be itself. */
  commit(node: Node): Node {
    const old = this.#node;
    if (node !== old) {
      old.cached = null;
      node.cached = this;
      this.#node = node;
    }
    this.#isLent = false;
    this.#lastEdit = null;
    this.#edits = 0;
    return old;
  }

  /** Call this when the page leaves the cache. Returns the node, which a borrower can go on using. */
  close(): Node {
    this.#node.cached = null;
    return this.#node;
  }
}
