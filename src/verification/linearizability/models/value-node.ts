/**
 * A value, represented as its last chunk and the preceding value, so that long values share their common
 * prefix without copying. Equal values that were built differently are different nodes. The search may then
 * visit a configuration twice, which only costs time.
 */
export interface ValueNode {
  /** 0 for the absent value, from which all others descend. */
  readonly id: number;
  /** The value that the chunk was appended to, or undefined for a value written by a put. */
  readonly parent: ValueNode | undefined;
  readonly chunk: string;
  readonly length: number;
  /** The values derived from this one, by appended chunk. */
  readonly children: Map<string, ValueNode>;
  /** The whole value, once it is known to be equal to one that was read. */
  whole?: string;
  /** A text that is known to start with this value. */
  beginningOf?: string;
}

/** Whether `text` starts with the value. Skips chunks that are already known to match. */
export function isBeginning(value: ValueNode, text: string): boolean {
  if (value.length > text.length) return false;
  for (let node: ValueNode | undefined = value; node !== undefined; node = node.parent) {
    if (node.beginningOf === text) break;
    if (node.whole !== undefined) {
      if (!text.startsWith(node.whole)) return false;
      break;
    }
    if (!text.startsWith(node.chunk, node.length - node.chunk.length)) return false;
  }
  value.beginningOf = text;
  return true;
}
