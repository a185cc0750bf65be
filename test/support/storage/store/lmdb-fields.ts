import fs from 'node:fs';
import { META, NODE, OVERFLOW, PAGE } from '#dist/storage/store/lmdb-layout.js';
import { withPageFile } from '#dist/storage/store/lmdb-page-file.js';

export type Field = readonly [offset: number, length: number];

/** The fields of a data file that are in use, grouped by their role, so that a test can damage small ones as often as large ones. */
export function fieldsOf(path: string): Map<string, Field[]> {
  const { pageSize, entries, free } = withPageFile(path, (file) => file.meta());
  const bytes = fs.readFileSync(path);
  const fields = new Map<string, Field[]>();
  const visit = (tree: string, number: number, height: number): void => {
    const add = (name: string, ...field: Field): void => {
      const role = `${tree}${height > 1 ? 'branch' : 'leaf'} ${name}`;
      if (field[1] > 0) fields.set(role, [...(fields.get(role) ?? []), field]);
    };
    const page = number * pageSize;
    const body = page + PAGE.headerBytes;
    add('header', page, PAGE.headerBytes);
    add('count', page + PAGE.offsetBytes, 1);
    for (let slot = 0; slot < bytes.readUInt16LE(page + PAGE.offsetBytes); slot += 2) {
      const node = body + bytes.readUInt16LE(body + slot);
      const keyBytes = bytes.readUInt16LE(node + NODE.keyBytes);
      const value = node + NODE.key + keyBytes;
      add('offset', body + slot, 2);
      add('node', node, NODE.key);
      // The first bytes of a key decide its order.
      add('key', node + NODE.key, Math.min(keyBytes, 8));
      if (height > 1) {
        add('child', node, 1);
        visit(tree, bytes.readUIntLE(node, 6), height - 1);
      } else if (bytes.readUInt16LE(node + NODE.flags) === 0) add('value', value, bytes.readUInt32LE(node));
      else {
        add('overflow location', value, OVERFLOW.bytes);
        add('overflow page', bytes.readUIntLE(value, 6) * pageSize, 2 * PAGE.headerBytes);
      }
    }
  };
  visit('', entries.root, entries.depth);
  visit('free ', free.root, free.depth);
  return fields.set('meta', [
    [0, META.bytes],
    [pageSize, META.bytes],
  ]);
}
