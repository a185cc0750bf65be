import { closeSync, existsSync, openSync, readSync } from 'node:fs';

/** The offsets of the page size and the transaction ID in an LMDB meta page. */
const PAGE_SIZE_AT = 48;
const TRANSACTION_AT = 152;

/** The number of transactions committed to the state in a directory, or 0 if there is no state yet. */
export function transactionsIn(folder: string): number {
  const path = `${folder}/data.mdb`;
  if (!existsSync(path)) return 0;
  const file = openSync(path, 'r');
  try {
    const pages = Buffer.alloc(2 ** 17);
    if (readSync(file, pages, 0, pages.length, 0) === 0) return 0;
    const second = pages.readUInt32LE(PAGE_SIZE_AT);
    return Math.max(...[0, second].map((page) => Number(pages.readBigUInt64LE(page + TRANSACTION_AT))));
  } finally {
    closeSync(file);
  }
}
