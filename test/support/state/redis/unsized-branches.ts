import { crc32 } from 'node:zlib';
import { Writer } from '#dist/api/redis/encoding.js';
import { writeUint32 } from '#dist/state/format/binary.js';
import { namespaces, prefixRange } from '#dist/state/format/namespaces.js';
import { ByteReader } from '#dist/state/pages/byte-reader.js';
import { decodeNode } from '#dist/state/pages/node.js';
import { CRC_BYTES } from '#dist/state/pages/pages.js';
import type { Redis } from './redis.ts';

const UNSIZED_BRANCH = 1;

/** Rewrites the branches of all collections in the format of release 3, which has no sizes. */
export function dropBranchSizes(redis: Redis): void {
  const { machine, storage } = redis.opened;
  redis.flushPages();
  for (const [key, stored] of [...storage.range(prefixRange(namespaces.page))]) {
    const node = decodeNode(new ByteReader(stored, CRC_BYTES), 0);
    if (node.isLeaf) continue;
    const writer = new Writer(CRC_BYTES);
    writer.number(UNSIZED_BRANCH);
    writer.number(node.length);
    for (const [at, { page, count }] of node.children.entries()) {
      writer.text(node.keyAt(at));
      writer.number(page);
      writer.number(count);
    }
    const bytes = writer.copy();
    writeUint32(bytes, 0, crc32(bytes.subarray(CRC_BYTES)));
    machine.internals.redis.pages.replace(key, bytes);
  }
}
