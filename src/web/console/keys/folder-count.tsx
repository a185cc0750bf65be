import { useEffect, useState } from 'preact/hooks';
import { counted, countText } from '../../ui/figures.ts';
import { read } from '../api/keys.ts';
import { LISTED_COUNT_MAX, type FolderRow, type KeyList } from './key-list.ts';

const COUNT_MAX = 10_000;
/** When a list refreshes, a count is reused for this long per key, so that large folders are rarely scanned. */
const VALID_MS_PER_KEY = 10;

interface Count {
  readonly count: number;
  readonly untilMs: number;
}

const known = new WeakMap<KeyList, Map<string, Count>>();
/** Folders are counted one at a time, which leaves the browser's other connections free. */
let lastCount = Promise.resolve();

async function countKeys(list: KeyList, prefix: string, signal: AbortSignal): Promise<number> {
  const counts = known.get(list) ?? new Map<string, Count>();
  const before = counts.get(prefix);
  if (before !== undefined && before.untilMs > performance.now()) return before.count;
  const { response } = await read(
    'v1/keys',
    [`prefix=${prefix}`, 'count=true', `countMax=${COUNT_MAX + 1}`],
    signal,
  );
  const { count } = (await response.json()) as { readonly count: number };
  known.set(list, counts.set(prefix, { count, untilMs: performance.now() + count * VALID_MS_PER_KEY }));
  return count;
}

/** The number of keys in a folder. A large folder is counted only while its row is rendered. */
export function FolderCount({ list, folder }: { readonly list: KeyList; readonly folder: FolderRow }) {
  const [recounted, setRecounted] = useState<number | null>(null);
  const isLarge = folder.count > LISTED_COUNT_MAX;
  useEffect(() => {
    if (!isLarge) return;
    const end = new AbortController();
    // If the request fails, the row keeps its lower bound.
    lastCount = lastCount.then(() =>
      countKeys(list, folder.prefix, end.signal).then(setRecounted, () => undefined),
    );
    return () => end.abort();
  }, [list, folder]);
  const [count, most] =
    isLarge && recounted !== null ? [recounted, COUNT_MAX] : [folder.count, LISTED_COUNT_MAX];
  return <span class="row-more">{count > most ? `${countText(most)}+ keys` : counted(count, 'key')}</span>;
}
