/** The JSON form of an entry, which `--json` prints and an export file has on each line. Also runs in the browser. */
import type { CollectionType, JsonBytes } from '../collections/commands.ts';

export interface JsonEntry {
  readonly key: JsonBytes;
  readonly value: JsonBytes;
  /** If present, the value only describes a Redis collection. */
  readonly collection?: CollectionType | undefined;
  readonly version: number;
  /** In milliseconds, or null if the key does not expire. */
  readonly ttl: number | null;
  readonly flags: number;
}

/** Names a field `name` for text, and `nameBase64` for other bytes. */
export const bytesField = (name: string, bytes: JsonBytes): Record<string, string> =>
  typeof bytes === 'string' ? { [name]: bytes } : { [`${name}Base64`]: bytes.base64 };

export const entryFields = ({ key, value, collection, version, ttl, flags }: JsonEntry): object => ({
  ...bytesField('key', key),
  ...bytesField('value', value),
  ...(collection && { collection }),
  version,
  ...(ttl !== null && { ttl }),
  ...(flags !== 0 && { flags }),
});
