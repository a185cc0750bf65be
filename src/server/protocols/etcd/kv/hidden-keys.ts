/**
 * Hides the progress records of loads and imports from etcd's range reads and watches, so that a program finds the same
 * keys as it did in etcd. A range that starts among those records still shows them.
 */
import type { ReadOptions } from '../../../../state/keys/range.ts';
import { prefixEnd, type KeyRange } from '../../../../api/transaction.ts';
import type { Scan } from '../../../service/kv-service.ts';
import { isNoPage, type NoPage } from '../../../service/watch/pages.ts';
import type { TransactionPage } from '../../../service/watch/transaction-reader.ts';
import { isHidden, LOAD_PREFIX } from '../../../../api/export/own-keys.ts';

type VisibleScan = Pick<Scan, 'version' | 'get' | 'page' | 'knownCount' | 'cacheCount'>;

const HIDDEN_END = prefixEnd(LOAD_PREFIX) as string;
const COUNTED = { limit: 1_000, bytesMax: 1024 * 1024, keysOnly: true };

/**
 * The read options for a version. A read of the current version needs no history. As in etcd, a compaction only refuses new
 * requests (`stateAt`). The first write after a restore also reads a state that counts as compacted.
 */
export const momentOf = (scan: VisibleScan, at: number): ReadOptions =>
  at === scan.version ? {} : { at, ignoresCompaction: true };

const hasHidden = ({ start, end }: KeyRange): boolean =>
  start < LOAD_PREFIX && (end === null || end > LOAD_PREFIX);

export const visibleScan = (scan: Scan, range: KeyRange): VisibleScan =>
  hasHidden(range) ? withoutHidden(scan, range) : scan;

function withoutHidden(scan: Scan, range: KeyRange): VisibleScan {
  const end = range.end !== null && range.end < HIDDEN_END ? range.end : HIDDEN_END;
  /** The service's cached counts include the hidden keys. */
  const hiddenCount = (at: number): number => {
    let count = 0;
    for (let start: string | null = LOAD_PREFIX; start !== null;) {
      const page = scan.page({ start, end, ...COUNTED }, momentOf(scan, at));
      count += page.entries.length;
      start = page.next;
    }
    return count;
  };
  return {
    get version() {
      return scan.version;
    },
    get: (key, options) => scan.get(key, options),
    page(query, options) {
      const page = scan.page(query, options);
      return { ...page, entries: page.entries.filter(({ key }) => !isHidden(key)) };
    },
    knownCount(at) {
      const count = scan.knownCount(at);
      return count === null ? null : count - hiddenCount(at);
    },
    cacheCount: (at, count, start?: string) =>
      scan.cacheCount(at, (start ?? range.start) < LOAD_PREFIX ? count + hiddenCount(at) : count, start),
  };
}

export function visibleChanges(page: TransactionPage | NoPage, range: KeyRange): TransactionPage | NoPage {
  if (isNoPage(page) || !hasHidden(range)) return page;
  const changes = page.changes.filter(({ key }) => !isHidden(key));
  return { ...page, changes, isEmpty: changes.length === 0 && page.fragment !== 'last' };
}
