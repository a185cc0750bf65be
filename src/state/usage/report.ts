/** Selects the rows of a finished scan that are worth showing. */
import type { KeyUsage, PrefixUsage, UsageCounts, UsageName } from '../../api/http/usage.ts';
import { databaseOf, nameOffset } from '../../api/redis/request.ts';
import { withoutSessionId } from '../../api/session-keys.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import type { UsageRow } from './prefix-table.ts';
import type { UsageScan } from './usage-scan.ts';

/** In a ranking, a child with this share of its parent replaces it, and one with less than the minor share is left to its parent. */
const MAIN_SHARE = 0.8;
const MINOR_SHARE = 0.1;
/** Longer keys are cut, so that a response stays small. */
const SHOWN_BYTES_MAX = 1_024;

export type UsageReport = Omit<KeyUsage, 'answeredBy' | 'isStale' | 'at' | 'isPartial'>;

export function reportOf(scan: UsageScan, limit: number): UsageReport {
  const { table, growth, recent } = scan;
  const { databases } = table;
  const ranking = (measure: (row: UsageRow) => number): UsageRow[] => rankingOf(table.root, measure);
  const certain = (bytes: number): number => (bytes > table.errorBytes ? bytes : 0);
  const lately = ranking((row) => certain(row.recentGrowthBytes));
  // Small fluctuations must not displace a large growth that has just paused.
  const growing = new Set([
    ...lately.slice(0, Math.ceil(limit / 2)),
    ...ranking((row) => certain(row.growthBytes)),
    ...lately,
  ]);
  const listed = (rows: Iterable<UsageRow>): PrefixUsage[] =>
    [...rows].slice(0, limit).map((row) => usageOf(row, 0, databases));
  return {
    prefix: nameOf(table.root.key, databases),
    total: countsOf(table.root),
    prefixes: treeOf(table.root, limit, databases),
    growing: listed(growing),
    history: listed(ranking((row) => row.historyBytes)),
    largestKeys: scan.largest.map(({ key, ...size }) => ({ ...nameOf(key, databases), ...size })),
    growthMs: growth.agoMs,
    recentMs: recent.agoMs,
    isApproximate: table.hasLostHistory || scan.hasMissedHistory,
  };
}

/**
 * The `limit` largest prefixes, each followed by those that it contains. A prefix with only one prefix in it is left out. A Redis
 * database does not count if it is only the heading of its prefixes.
 */
function treeOf(root: UsageRow, limit: number, databases: number): PrefixUsage[] {
  const largestIn = (row: UsageRow): UsageRow[] =>
    [...(row.prefixes?.values() ?? [])]
      .filter(({ keys }) => keys > 0)
      .sort((a, b) => b.bytes - a.bytes)
      .slice(0, limit)
      .map(narrowed);
  const narrowed = (row: UsageRow): UsageRow => {
    const only = [...(row.prefixes?.values() ?? [])].find(({ keys }) => keys === row.keys);
    return only === undefined ? row : narrowed(only);
  };
  const chosen = new Map<UsageRow, UsageRow[]>();
  const top = largestIn(root);
  const isHeading = ([row, children]: [UsageRow, UsageRow[]]): boolean =>
    row.kind === 'database' && children.some((child) => chosen.has(child));
  for (let candidates = top; chosen.size - [...chosen].filter(isHeading).length < limit;) {
    const [next, ...others] = candidates;
    if (next === undefined) break;
    const children = largestIn(next);
    chosen.set(next, children);
    candidates = [...others, ...children].sort((a, b) => b.bytes - a.bytes).slice(0, limit);
  }
  const list = (rows: readonly UsageRow[], level: number): PrefixUsage[] =>
    rows.flatMap((row) => {
      const children = chosen.get(row);
      return children === undefined ? [] : [usageOf(row, level, databases), ...list(children, level + 1)];
    });
  return list(top, 0);
}

/** The most specific rows that account for a measure, highest first. */
function rankingOf(root: UsageRow, measure: (row: UsageRow) => number): UsageRow[] {
  const ranked: UsageRow[] = [];
  const visit = (row: UsageRow): void => {
    const own = measure(row);
    const isTop = row === root || row.kind === 'database';
    const children = row.children.filter(
      (child) => (isTop && child.kind !== 'key') || measure(child) >= MINOR_SHARE * own,
    );
    const shares = children.map(measure);
    // A database is worth naming only if its prefixes do not explain the measure.
    const explained = shares.reduce((all, share) => (isTop ? all + share : Math.max(all, share)), 0);
    const isReplaced = explained >= MAIN_SHARE * own;
    if (row !== root && own > 0 && !isReplaced) ranked.push(row);
    children.forEach(visit);
  };
  visit(root);
  return ranked.sort((a, b) => measure(b) - measure(a));
}

const usageOf = (row: UsageRow, level: number, databases: number): PrefixUsage => ({
  ...nameOf(row.key, databases),
  ...countsOf(row),
  isKey: row.kind === 'key',
  level,
});

function countsOf(row: UsageRow): UsageCounts {
  const { keys, bytes, historyBytes, growthKeys, growthBytes, recentGrowthBytes } = row;
  return { keys, bytes, historyBytes, growthKeys, growthBytes, recentGrowthBytes };
}

function nameOf(key: string, databases: number): UsageName {
  const database = databaseOf(key, databases);
  const bytes = bytesOf(
    withoutSessionId(key.length > SHOWN_BYTES_MAX ? `${key.slice(0, SHOWN_BYTES_MAX)}...` : key),
  );
  const text = bytes.toString();
  const isExact = Buffer.from(text).equals(bytes);
  return {
    key: text,
    ...(!isExact && { keyBase64: bytes.toString('base64') }),
    database,
    name: text.slice(nameOffset(database)),
  };
}
