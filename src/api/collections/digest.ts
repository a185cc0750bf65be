/** Compares collections by a digest, so that neither has to fit in memory. */
import { byteString } from './commands.ts';
import { readParts, type Row, type Source } from './read.ts';

/** A cryptographic hash. Node.js has a faster one than a browser does. */
export interface Hash {
  update(bytes: Uint8Array): unknown;
  digest(): Uint8Array;
}

/** Equal for equal collections, whatever server holds them. It leaves out the idle times of pending entries. */
export async function digestWith(
  createHash: () => Hash,
  source: Source,
  normalize: (row: Row) => Row | null = (row) => comparable(source.type, row),
): Promise<string> {
  const { type } = source;
  const encoder = new TextEncoder();
  const ordered = createHash();
  // Each server scans a hash or a set in its own order.
  let sum = 0n;
  for await (const { rows } of readParts(source)) {
    for (const row of rows) {
      const normalized = normalize(row);
      if (normalized === null) continue;
      const hash = type === 'hash' || type === 'set' ? createHash() : ordered;
      hash.update(encoder.encode(JSON.stringify(normalized)));
      if (hash !== ordered) sum += leadingBits(hash.digest());
    }
  }
  return `${type} ${sum} ${btoa(byteString(ordered.digest()))}`;
}

/** The first 128 bits of a digest. */
function leadingBits({ buffer, byteOffset }: Uint8Array): bigint {
  const view = new DataView(buffer, byteOffset);
  return (view.getBigUint64(0) << 64n) | view.getBigUint64(8);
}

export function comparable(type: Source['type'], row: Row): Row {
  // Versions of Redis print the same score with different digits.
  if (type === 'zset') return row.with(1, String(Number(row[1]?.replace('inf', 'Infinity'))));
  return type === 'stream' && row[0] === 'pending' ? row.with(4, '') : row;
}
