/** A member of the set, or a common prefix at which members branch. */
interface TreeNode {
  readonly text: string;
  isMember: boolean;
  /** Keyed by the character that follows `text`. */
  readonly children: Map<number, TreeNode>;
}

const nodeOf = (text: string): TreeNode => ({ text, isMember: false, children: new Map() });

/**
 * A set of strings that finds which of them are prefixes of a given string. It is a radix tree with fewer
 * than two nodes per member.
 */
export class PrefixTree {
  readonly #root = nodeOf('');

  add(text: string): void {
    let node = this.#root;
    while (node.text.length < text.length) {
      const code = text.charCodeAt(node.text.length);
      let child = node.children.get(code) ?? nodeOf(text);
      const shared = sharedLength(child.text, text, node.text.length);
      if (shared < child.text.length) {
        const fork = nodeOf(text.slice(0, shared));
        fork.children.set(child.text.charCodeAt(shared), child);
        child = fork;
      }
      node.children.set(code, child);
      node = child;
    }
    node.isMember = true;
  }

  delete(text: string): void {
    const path = [this.#root];
    for (let node = childOn(this.#root, text); node !== null; node = childOn(node, text)) path.push(node);
    let node = path.pop();
    if (node?.text !== text) return;
    node.isMember = false;
    for (const parent of path.toReversed()) {
      if (node.isMember || node.children.size > 1) return;
      const code = text.charCodeAt(parent.text.length);
      const [heir] = node.children.values();
      if (heir === undefined) parent.children.delete(code);
      else parent.children.set(code, heir);
      node = parent;
    }
  }

  /** Returns the members that are prefixes of `text`, shortest first. */
  prefixesOf(text: string): readonly string[] {
    let found: string[] | null = null;
    for (let node: TreeNode | null = this.#root; node !== null; node = childOn(node, text)) {
      if (node.isMember) (found ??= []).push(node.text);
    }
    return found ?? none;
  }

  /** The number of nodes, excluding the root. */
  get nodeCount(): number {
    const nodes = [this.#root];
    for (const node of nodes) nodes.push(...node.children.values());
    return nodes.length - 1;
  }
}

/** Returns the child that is a prefix of `text`, or null. The given node must itself be a prefix of `text`. */
function childOn({ text: { length }, children }: TreeNode, text: string): TreeNode | null {
  const child = length < text.length ? children.get(text.charCodeAt(length)) : undefined;
  return child !== undefined && sharedLength(child.text, text, length) === child.text.length ? child : null;
}

/** The length of the common prefix of two strings, which is known to be at least `known`. */
function sharedLength(one: string, other: string, known: number): number {
  const end = Math.min(one.length, other.length);
  let length = known;
  while (length < end && one.charCodeAt(length) === other.charCodeAt(length)) length++;
  return length;
}

const none: readonly never[] = [];
