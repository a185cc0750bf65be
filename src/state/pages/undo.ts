/** What a node knows about the page cache. See `cached-page.ts`. */

/** Reverses one edit of a node. */
export interface Undo {
  previous: Undo | null;
  /** Takes a copy of the edited node. */
  applyTo(node: object): void;
}

/** The cache's entry for a node, which a request can borrow and change in place. */
export interface Lender {
  /** The node calls this before an edit. */
  record(undo: Undo): void;
  /** Leaves the node to its borrower. The node calls this before a change that has no undo record, such as a split. */
  restore(): void;
  /** Like `restore`, but only if the node has uncommitted edits. */
  rollBack(): void;
  /** The borrower calls this when it no longer uses the node. It undoes uncommitted edits. */
  release(): void;
}
