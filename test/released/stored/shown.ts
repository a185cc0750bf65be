import { createHash } from 'node:crypto';

/** Larger values and longer lists are summarized with a digest. */
const BYTES_MAX = 300;
const ITEMS_MAX = 100;

export const sha256 = (...parts: readonly (string | Uint8Array)[]): string => {
  const hash = createHash('sha256');
  for (const part of parts) hash.update(part);
  return hash.digest('hex');
};

/** Formats bytes readably, as a string if they are valid text. Different bytes give different results. */
export function shown(bytes: Uint8Array): string | object {
  const buffer = Buffer.from(bytes);
  if (buffer.length > BYTES_MAX) return { bytes: buffer.length, sha256: sha256(buffer) };
  const text = buffer.toString('utf8');
  const isText = !/[\p{Cc}\ufffd]/u.test(text) && Buffer.from(text, 'utf8').equals(buffer);
  return isText ? text : { base64: buffer.toString('base64') };
}

export function listed<T>(items: readonly T[], describe: (item: T) => object): object {
  const all = items.map(describe);
  if (all.length <= ITEMS_MAX) return all;
  return { count: all.length, first: all[0], last: all.at(-1), sha256: sha256(JSON.stringify(all)) };
}
