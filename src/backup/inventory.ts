/** What one listing shows about a location. Its size follows what can be restored, however much garbage there is. */
import {
  namePrefix,
  parseName,
  timelineOf,
  withoutCovered,
  type ArchiveObject,
  type Timeline,
  type TimelineId,
} from './archive/timelines.ts';
import { listedBackup, ownerOf, parseClaim, type Claim, type ListedBackup } from './catalog.ts';
import { Lineage, parseRecord, type LineageRecord, type Trace } from './lineage.ts';
import type { Storage, StoredObject } from './storage/storage.ts';

const EXPIRY = /^\.kvraft-(\w+)-([\da-f]{8})-(\d+)\.expired$/;
/** The number of names of garbage that are kept of each cluster and kind, and of expired objects that are listed of each timeline. */
const GARBAGE_MAX = 10_000;
/** A partial file, or a claim without a backup, that is older than this belongs to a command that was killed. */
const ABANDONED_MS = { partial: 3_600_000, claim: 7 * 86_400_000 };

/** Says that the objects of a timeline before an index have expired, although they could not be deleted. */
export interface Expiry extends TimelineId {
  readonly index: number;
}

export const expiryName = ({ clusterId, timeline, index }: Expiry): string =>
  `.kvraft-${clusterId}-${timeline}-${index}.expired`;

export interface Garbage {
  readonly name: string;
  /** Empty if it is unknown. */
  readonly clusterId: string;
}

export interface Inventory {
  /** Ordered by the time at which they end. They have no expired objects, and no segment that another one covers. */
  readonly timelines: readonly Timeline[];
  /** Oldest first. */
  readonly backups: readonly ListedBackup[];
  /** Also those of backups that are still being written. */
  readonly claims: readonly Claim[];
  readonly lineage: Lineage;
  readonly expiries: readonly Expiry[];
  /** Objects that no restore uses. */
  readonly garbage: readonly Garbage[];
  /** Whether there is more garbage. */
  readonly hasMore: boolean;
}

/** `unusable` names objects to leave out, in whose place those that they cover may serve. */
export async function readInventory(
  storage: Pick<Storage, 'list'>,
  unusable: ReadonlySet<string> = new Set(),
): Promise<Inventory> {
  const listing = new Listing();
  for (let after: string | undefined = ''; after !== undefined;) {
    const objects: AsyncIterable<StoredObject> = storage.list(after);
    after = undefined;
    for await (const object of objects) {
      if (!unusable.has(object.name)) after = listing.add(object);
      if (after !== undefined) break;
    }
  }
  return listing.finish();
}

interface Group {
  objects: ArchiveObject[];
  /** The length at which covered segments are dropped again. */
  limit: number;
  expiredCount: number;
}

class Listing {
  readonly #groups = new Map<string, Group>();
  readonly #backups: ListedBackup[] = [];
  readonly #records: LineageRecord[] = [];
  readonly #claims: (Claim & StoredObject)[] = [];
  /** By timeline. */
  readonly #expiries = new Map<string, Expiry>();
  readonly #garbage = new Map<string, Garbage[]>();
  #hasMore = false;
  #lastName = '';
  #isSorted = true;

  /** Returns a name after which the listing must continue, to skip garbage. */
  add(stored: StoredObject): string | undefined {
    const { name, bytes, modifiedAtMs } = stored;
    this.#isSorted &&= name > this.#lastName;
    this.#lastName = name;
    const object = parseName(name, bytes);
    if (object !== null) return this.#addObject(object);
    const [backup, record, claim] = [listedBackup(stored), parseRecord(name), parseClaim(name)];
    const [, clusterId, timeline = '', index] = EXPIRY.exec(name) ?? [];
    if (backup !== null) this.#backups.push(backup);
    else if (record !== null) this.#records.push(record);
    else if (claim !== null) this.#claims.push({ ...stored, ...claim });
    else if (clusterId !== undefined) this.#addExpiry({ clusterId, timeline, index: Number(index) });
    else if (isOwnPartial(stored) && modifiedAtMs < Date.now() - ABANDONED_MS.partial)
      this.#discard('abandoned', { name, clusterId: '' });
    return undefined;
  }

  finish(): Inventory {
    const timelines = [...this.#groups.values()]
      .flatMap((group) => (this.#prune(group) === 0 ? [] : timelineOf(group.objects)))
      .sort((a, b) => a.end.timeMs - b.end.timeMs);
    const backups = this.#claimedBackups();
    const traces: Trace[] = [
      ...timelines.flatMap(({ snapshots, segments }) => [...snapshots, ...segments]),
      ...backups.flatMap((backup) =>
        ownerOf(backup) === null ? [] : backup.claims.map((claim) => ({ ...claim, name: backup.name })),
      ),
    ].map(({ name, clusterId, timeMs, version }) => ({
      clusterId,
      timeMs,
      version,
      isEncrypted: name.endsWith('.age'),
    }));
    return {
      timelines,
      backups,
      claims: this.#claims,
      lineage: new Lineage(this.#records, traces, new Set(this.#claims.map(({ clusterId }) => clusterId))),
      expiries: [...this.#expiries.values()],
      garbage: [...this.#garbage.values()].flat(),
      hasMore: this.#hasMore,
    };
  }

  #addObject(object: ArchiveObject): string | undefined {
    const group = this.#groups.get(object.timeline) ?? { objects: [], limit: GARBAGE_MAX, expiredCount: 0 };
    this.#groups.set(object.timeline, group);
    const expiry = this.#expiries.get(object.timeline);
    if (expiry !== undefined && object.index < expiry.index) {
      this.#discard('expired', object);
      if (++group.expiredCount !== GARBAGE_MAX || !this.#isSorted) return undefined;
      this.#hasMore = true;
      return namePrefix(expiry, expiry.index);
    }
    if (group.objects.push(object) >= group.limit) group.limit = GARBAGE_MAX + 2 * this.#prune(group);
    return undefined;
  }

  #addExpiry(expiry: Expiry): void {
    const other = this.#expiries.get(expiry.timeline) ?? expiry;
    const [older, newer] = other.index < expiry.index ? [other, expiry] : [expiry, other];
    this.#expiries.set(expiry.timeline, newer);
    if (older !== newer) this.#discard('abandoned', { name: expiryName(older), clusterId: older.clusterId });
  }

  /** Returns the number of objects that remain. */
  #prune(group: Group): number {
    const isExpired = ({ timeline, index }: ArchiveObject): boolean =>
      index < (this.#expiries.get(timeline)?.index ?? 0);
    for (const object of group.objects.filter(isExpired)) this.#discard('expired', object);
    const { kept, covered } = withoutCovered(group.objects.filter((object) => !isExpired(object)));
    for (const object of covered) this.#discard('covered', object);
    group.objects = kept;
    return kept.length;
  }

  #claimedBackups(): ListedBackup[] {
    const byTime = new Map(this.#backups.map(({ takenAtMs }) => [takenAtMs, [] as Claim[]]));
    for (const claim of this.#claims) {
      const claims = byTime.get(claim.takenAtMs);
      if (claims !== undefined) claims.push(claim);
      else if (claim.modifiedAtMs < Date.now() - ABANDONED_MS.claim) this.#discard('abandoned', claim);
    }
    return this.#backups
      .map((backup) => ({ ...backup, claims: (backup.isGenerated && byTime.get(backup.takenAtMs)) || [] }))
      .sort((a, b) => a.takenAtMs - b.takenAtMs);
  }

  #discard(kind: 'expired' | 'covered' | 'abandoned', { name, clusterId }: Garbage): void {
    const list = this.#garbage.get(`${kind} ${clusterId}`) ?? [];
    this.#garbage.set(`${kind} ${clusterId}`, list);
    if (list.length < GARBAGE_MAX) list.push({ name, clusterId });
    else this.#hasMore = true;
  }
}

function isOwnPartial(stored: StoredObject): boolean {
  const name = stored.name.replace(/\.partial$/, '');
  if (name === stored.name) return false;
  return (
    name.startsWith('.kvraft-') ||
    parseName(name) !== null ||
    listedBackup({ ...stored, name })?.isGenerated === true
  );
}
