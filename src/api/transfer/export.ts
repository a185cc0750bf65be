/** Writes keys as the lines of an export file, for `kvraft export` and the console. */
import { counted } from '../../base/counted.ts';
import { toJson } from '../collections/commands.ts';
import { collectionLines } from '../export/collection-lines.ts';
import { entryFields } from '../export/entry-json.ts';
import { isHidden } from '../export/own-keys.ts';
import { prefixEnd } from '../transaction.ts';
import { keyText, type KeyStore, type StoredKey } from './key-store.ts';

/** The number of keys that are read at the same time. */
const WAITING_MAX = 100;
/** The maximum number of keys listed in a warning. */
const NAMED_MAX = 5;

/** A collection in an export, with its version in the export's snapshot. */
export type ExportedCollection = Pick<StoredKey, 'key' | 'version'>;

export interface Export {
  readonly prefix: string;
  /** The start of the prefix that the file leaves out of each key. */
  readonly base?: string;
  /** The last key and the collections of an interrupted export that this one continues. */
  readonly resumes?: { readonly lastKey: string; readonly collections: AsyncIterable<ExportedCollection> };
  readonly write: (line: string) => Promise<void> | void;
  /** Receives the number of keys so far. */
  readonly onProgress: (count: number) => void;
}

export interface Exported {
  readonly count: number;
  readonly warnings: readonly string[];
  /** Why the file may not show one state of the cluster, or null. */
  readonly inconsistency: string | null;
}

export async function exportKeys(store: KeyStore, task: Export): Promise<Exported> {
  const { prefix, base = '', resumes, write, onProgress } = task;
  const changed = { count: 0, names: [] as string[] };
  const check = async (collections: readonly ExportedCollection[]): Promise<void> => {
    const versions = await store.versionsOf(collections.map(({ key }) => key));
    for (const [at, { key, version }] of collections.entries())
      if (versions[at] !== version && changed.count++ < NAMED_MAX)
        changed.names.push(keyText(key.slice(base.length)));
  };
  // The interrupted export has not reported its changed collections, and may not have checked the last ones.
  if (resumes !== undefined) {
    const earlier: ExportedCollection[] = [];
    for await (const collection of resumes.collections)
      if (earlier.push(collection) === WAITING_MAX) await check(earlier.splice(0));
    await check(earlier);
  }
  // From the first collection on, keys wait here, so that many small collections are read concurrently.
  const waiting: StoredKey[] = [];
  const writeWaiting = async (): Promise<void> => {
    const keys = waiting.splice(0);
    await writeKeys(store, keys, task);
    await check(keys.filter(({ collection }) => collection !== undefined));
  };
  let count = 0;
  const range = store.range({ start: resumes ? `${resumes.lastKey}\0` : prefix, end: prefixEnd(prefix) });
  for await (const stored of range) {
    // The progress markers of loads are meaningless in another cluster.
    if (isHidden(stored.key)) continue;
    if (stored.collection === undefined && waiting.length === 0) await write(lineOf(stored, base));
    else if (waiting.push(stored) === WAITING_MAX) await writeWaiting();
    onProgress(++count);
  }
  await writeWaiting();
  const names = `${changed.names.join(', ')}${changed.count > NAMED_MAX ? ', …' : ''}`;
  const causes = [
    ...(changed.count > 0
      ? [
          `${counted(changed.count, 'collection')} changed during the export and may be inconsistent: ${names}`,
        ]
      : []),
    ...(range.isSnapshot
      ? []
      : ['keys changed during the export, and the history lacks their earlier values']),
  ];
  return {
    count,
    warnings: range.isPartial
      ? ['the export may be incomplete: you do not have permission to read the whole range']
      : [],
    inconsistency: causes.length > 0 ? `${causes.join('; ')}; stop the writers, or use kvraft backup` : null,
  };
}

const lineOf = ({ key, value, version, ttlMs: ttl, flags }: StoredKey, base: string): string =>
  `${JSON.stringify(entryFields({ key: toJson(key.slice(base.length)), value, version, ttl, flags }))}\n`;

/** The elements of a collection are not part of the range's snapshot, so they are read from the current state. */
async function writeKeys(
  store: KeyStore,
  keys: readonly StoredKey[],
  { base = '', write }: Export,
): Promise<void> {
  const send = store.redisReader();
  const started = keys.map(async (stored) => {
    const { key, collection, version, ttlMs: ttl } = stored;
    const lines =
      collection === undefined
        ? [lineOf(stored, base)].values()
        : collectionLines(send, key, collection, { version, ttl }, key.slice(base.length));
    return { first: await lines.next(), lines };
  });
  for (const { first, lines } of await Promise.all(started))
    for (let line = first; line.done !== true; line = await lines.next()) await write(line.value);
}
