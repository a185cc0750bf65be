/** Deletes what a cluster's backups no longer need. This is the only code that removes backups from a location. */
import { randomInt } from 'node:crypto';
import { counted } from '../base/counted.ts';
import { KvraftError, messageOf } from '../common/errors.ts';
import { expiredObjects, type ArchiveObject } from './archive/timelines.ts';
import { claimName, ownerOf, type ListedBackup } from './catalog.ts';
import { expiryName, readInventory, type Expiry, type Inventory } from './inventory.ts';
import { replaces, type Lineage } from './lineage.ts';
import { writeRecord, type Storage } from './storage/storage.ts';

/** An ancestor whose backup has only paused, as a weekly one does, must not lose anything to the retention of its clone. */
const RETIRED_AFTER_MS = 8 * 86_400_000;
const DAY_CHARS = 'kvraft-2026-01-31'.length;
/** A pass ends after this many failures in a row, so that it stays short if nothing can be deleted. */
const FAILURES_MAX = 100;

export type Retention =
  /** A continuous backup keeps every state from this time on. */
  | { readonly cutoffMs: number }
  /** A schedule keeps this many backups, and the last of this many days. `newestMs` is the time in the name of its latest one. */
  | { readonly keep: number; readonly keepDays: number; readonly newestMs: number };

export interface Collection {
  readonly clusterId: string;
  readonly retention: Retention;
  readonly nowMs: number;
  readonly signal: AbortSignal;
}

/** What a pass has left. */
export interface Leftovers {
  /** A lower bound. */
  readonly objects: number;
  /** Why the first of them could not be deleted. */
  readonly cause: string;
}

export const leftoversText = ({ objects, cause }: Leftovers): string =>
  `old backups remain: ${counted(objects, 'object')} could not be deleted: ${cause}`;

export interface Collected {
  readonly leftovers: Leftovers;
  /** The location before the pass. */
  readonly inventory: Inventory;
  readonly expired: ReadonlySet<string>;
}

/** Throws only if the location cannot be listed. */
export async function collect(storage: Storage, collection: Collection): Promise<Collected> {
  const { retention, signal } = collection;
  for (;;) {
    const inventory = await readInventory(storage);
    const owners = ownersIn(inventory.lineage, collection);
    const isOwn = ({ clusterId }: { readonly clusterId: string }): boolean => owners.has(clusterId);
    const expired =
      'cutoffMs' in retention ? expiredObjects(inventory.timelines, retention.cutoffMs).filter(isOwn) : [];
    const surplus = 'keep' in retention ? surplusIn(inventory.backups, owners, retention) : [];
    const garbage = inventory.garbage.filter((each) => each.clusterId === '' || isOwn(each));
    const ended = inventory.expiries.filter(isOwn);
    const leftovers = await removeAll(
      storage,
      [
        // A claim goes after its backup, which would otherwise count as any cluster's.
        ...surplus.map(({ name, claims }) => [name, ...claims.map(claimName)]),
        ...[...expired, ...garbage].map(({ name }) => [name]),
      ],
      signal,
      () => markExpired(storage, expired, inventory),
    );
    const isComplete = leftovers.objects === 0 && !signal.aborted;
    if (isComplete && inventory.hasMore && garbage.length > 0) continue;
    if (isComplete && !inventory.hasMore)
      await removeAll(
        storage,
        ended.map((each) => [expiryName(each)]),
        signal,
      );
    return { leftovers, inventory, expired: new Set(expired.map(({ name }) => name)) };
  }
}

/** The cluster itself, and those that it has replaced long ago. */
function ownersIn(lineage: Lineage, { clusterId, nowMs }: Collection): Set<string> {
  const own = lineage.cluster(clusterId);
  const retired = lineage.clusters.filter((other) => {
    if (own === undefined || nowMs - other.last.timeMs < RETIRED_AFTER_MS) return false;
    if (!other.isRecorded) return other.last.timeMs <= own.sinceMs;
    return own.ancestors.has(other.clusterId) && replaces(own, other);
  });
  return new Set([clusterId, ...retired.map((other) => other.clusterId)]);
}

/** Only the schedule's latest backup and older ones count, because a later name comes from a wrong clock. Empty ones count apart. */
function surplusIn(
  backups: readonly ListedBackup[],
  owners: ReadonlySet<string>,
  { keep, keepDays, newestMs }: Extract<Retention, { keep: number }>,
): ListedBackup[] {
  const own = backups.filter(
    (backup) =>
      backup.isGenerated &&
      backup.takenAtMs <= newestMs &&
      (backup.claims.length === 0 || owners.has(ownerOf(backup) ?? '')),
  );
  return [true, false].flatMap((isEmpty) => {
    const alike = own.filter((backup) => backup.isEmpty === isEmpty);
    const names = new Set(
      surplus(
        alike.map(({ name }) => name),
        keep,
        keepDays,
      ),
    );
    return alike.filter(({ name }) => names.has(name));
  });
}

/** All names except the newest `keep`, and the last one from each of the `keepDays` most recent days that have a backup. */
export function surplus(names: readonly string[], keep: number, keepDays: number): string[] {
  const newest = (list: readonly string[], count: number): readonly string[] =>
    list.slice(Math.max(0, list.length - count));
  const lastOfDay = new Map(names.map((name) => [name.slice(0, DAY_CHARS), name]));
  const kept = new Set([...newest(names, keep), ...newest([...lastOfDay.values()], keepDays)]);
  return names.filter((name) => !kept.has(name));
}

/** Removes each group in order. After a failure, the order is random, so that locked objects cannot shield the others for ever. */
async function removeAll(
  storage: Storage,
  groups: readonly (readonly string[])[],
  signal: AbortSignal,
  onFirstFailure?: () => Promise<ReadonlySet<string>>,
): Promise<Leftovers> {
  let [cause, failed, inRow] = ['', 0, 0];
  let [pending, removed] = [groups.toReversed(), 0];
  while (pending.length > 0 && inRow < FAILURES_MAX && !signal.aborted) {
    const [group = []] = pending.splice(failed === 0 ? -1 : randomInt(pending.length), 1);
    try {
      for (const name of group) await storage.remove(name);
      [inRow, removed] = [0, removed + 1];
    } catch (error) {
      cause ||= messageOf(error);
      const spared = failed++ === 0 ? await onFirstFailure?.() : undefined;
      if (spared !== undefined) pending = pending.filter(([name = '']) => !spared.has(name));
      // The client has already retried for long.
      inRow = error instanceof KvraftError && error.retryable ? FAILURES_MAX : inRow + 1;
    }
  }
  return { objects: failed === 0 ? 0 : groups.length - removed, cause };
}

/** Keeps readers from taking the gaps between the objects that remain for damage. Returns the objects that must stay without that. */
async function markExpired(
  storage: Storage,
  expired: readonly ArchiveObject[],
  { timelines }: Inventory,
): Promise<Set<string>> {
  const spared = new Set<string>();
  const names = new Set(expired.map(({ name }) => name));
  for (const { clusterId, timeline, snapshots, segments, end } of timelines) {
    if (![...snapshots, ...segments].some(({ name }) => names.has(name))) continue;
    const index = snapshots.find(({ name }) => !names.has(name))?.index ?? end.index + 1;
    const expiry: Expiry = { clusterId, timeline, index };
    await writeRecord(storage, expiryName(expiry)).catch(() => {
      for (const { name } of [...snapshots, ...segments]) spared.add(name);
    });
  }
  return spared;
}
