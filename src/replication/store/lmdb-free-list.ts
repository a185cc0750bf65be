/**
 * Reads LMDB's list of free pages from the data file, without mapping it. The list is a B+ tree, and each of its values
 * is an array of i64: a count, then that many items. An item is a page number, 0 for nothing, or the negated length of a
 * run of pages that starts at the next item. All numbers are little-endian.
 */
import fs from 'node:fs';
import { BRANCH_PAGE, NODE, OVERFLOW_NODE, PAGE, type Tree } from './lmdb-layout.ts';

const ITEM_BYTES = 8;

/** Whether all pages from `first` up to, but excluding, `end` are free. False if the list cannot be read. */
export function areFree(file: number, list: Tree, first: number, end: number): boolean {
  const found = new Set<number>();
  try {
    for (const items of valuesIn(file, list)) {
      const item = (index: number): number => Number(items.readBigInt64LE(ITEM_BYTES * index));
      for (let i = 1; i <= item(0); i++) {
        const length = item(i) < 0 && i < item(0) ? -item(i++) : 1;
        const runEnd = item(i) > 0 ? Math.min(item(i) + length, end) : 0;
        for (let page = Math.max(item(i), first); page < runEnd; page++) found.add(page);
      }
    }
  } catch (error) {
    if (error instanceof RangeError) return false;
    throw error;
  }
  return found.size === end - first;
}

/** Yields the values of a subtree. Throws a `RangeError` if a page is missing or invalid. */
function* valuesIn(file: number, { pageSize, root, depth }: Tree): Generator<Buffer, undefined> {
  const read = (number: number, bytes: number): Buffer => {
    const page = Buffer.alloc(bytes);
    const isWhole = fs.readSync(file, page, 0, bytes, number * pageSize) === bytes;
    if (!isWhole || page.readUIntLE(PAGE.number, 6) !== number) throw new RangeError(`no page ${number}`);
    return page;
  };
  if (depth === 0) return undefined;
  const page = read(root, pageSize);
  for (let at = 0; at < page.readUInt16LE(PAGE.offsetBytes); at += 2) {
    const node = page.subarray(PAGE.headerBytes + page.readUInt16LE(PAGE.headerBytes + at));
    if ((page.readUInt16LE(PAGE.flags) & BRANCH_PAGE) !== 0) {
      yield* valuesIn(file, { pageSize, root: node.readUIntLE(0, 6), depth: depth - 1 });
      continue;
    }
    const value = node.subarray(NODE.key + node.readUInt16LE(NODE.keyBytes));
    const bytes = node.readUInt32LE(NODE.valueBytes);
    if ((node.readUInt16LE(NODE.flags) & OVERFLOW_NODE) === 0) yield value.subarray(0, bytes);
    else yield read(value.readUIntLE(0, 6), PAGE.headerBytes + bytes).subarray(PAGE.headerBytes);
  }
  return undefined;
}
