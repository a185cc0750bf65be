/** A member of the set, or a beginning behind which members part. */
interface TreeNode {
  readonly text: string;
  isMember: boolean;
  /** By the character that follows the text. */
  readonly children: Map<number, TreeNode>;
}

const nodeOf = (text: string): TreeNode => ({ text, isMember: false, children: new Map() });

/** A set of texts that tells which of them another text begins with: a radix tree, with less than two nodes for each. */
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

  /** The members that the text begins with, the shortest first. */
  prefixesOf(text: string): readonly string[] {
    let found: string[] | null = null;
    for (let node: TreeNode | null = this.#root; node !== null; node = childOn(node, text)) {
      if (node.isMember) (found ??= []).push(node.text);
    }
    return found ?? none;
  }

  /** How many nodes it has below the root. */
  get nodeCount(): number {
    const nodes = [this.#root];
    for (const node of nodes) nodes.push(...node.children.values());
    return nodes.length - 1;
  }
}

/** The next node that the text begins with, as it does with this one. */
function childOn({ text: { length }, children }: TreeNode, text: string): TreeNode | null {
  const child = length < text.length ? children.get(text.charCodeAt(length)) : undefined;
  return child !== undefined && sharedLength(child.text, text, length) === child.text.length ? child : null;
}

/** Of the beginning of both, which is known to be so long at least. */
function sharedLength(one: string, other: string, known: number): number {
  const end = Math.min(one.length, other.length);
  let length = known;
  while (length < end && one.charCodeAt(length) === other.charCodeAt(length)) length++;
  return length;
}

const none: readonly never[] = [];
