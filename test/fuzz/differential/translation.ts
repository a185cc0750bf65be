/**
 * Translates between the numbers of the two servers. The tester works with etcd's revisions and ids, converts each request for kvraft,
 * and converts kvraft's response back.
 */
import { isFields, type Fields, type Value } from './codec.ts';

/** More than the number of revisions that one transaction of the tester takes in kvraft. */
const GAP_MAX = 1_000n;
/** Larger revisions are boundary values, which both servers get unchanged. */
const REVISION_MAX = 2n ** 40n;

/** An order-preserving map from etcd's consecutive revisions to kvraft's, which have gaps. */
export class RevisionMap {
  /** Sorted by both members. */
  readonly #pairs: [etcd: bigint, kvraft: bigint][] = [[1n, 1n]];

  /** The newest revision of etcd. */
  get now(): bigint {
    return (this.#pairs.at(-1) as [bigint, bigint])[0];
  }

  /** Records that two revisions name the same state. Returns false if that contradicts the order or an earlier pair. */
  unify(etcd: bigint, kvraft: bigint): boolean {
    if (etcd < 1n) return etcd === kvraft;
    const index = this.#pairs.findLastIndex(([known]) => known <= etcd);
    const [before, after] = [this.#pairs[index] as [bigint, bigint], this.#pairs[index + 1]];
    if (before[0] === etcd) return before[1] === kvraft;
    if (kvraft <= before[1] || (after !== undefined && kvraft >= after[1])) return false;
    this.#pairs.splice(index + 1, 0, [etcd, kvraft]);
    return true;
  }

  exact(etcd: bigint): bigint {
    if (etcd < 1n || etcd > REVISION_MAX) return etcd;
    const [known, kvraft] = this.#pairs.findLast(([each]) => each <= etcd) as [bigint, bigint];
    return etcd > this.now ? kvraft + etcd - known : kvraft;
  }

  /** The lowest revision of kvraft after the previous state: what a client computes as `revision + 1`. */
  lowest(etcd: bigint): bigint {
    if (etcd <= 1n || etcd > REVISION_MAX) return etcd;
    if (etcd > this.now) return this.exact(this.now) + (etcd - this.now - 1n) * GAP_MAX + 1n;
    return this.exact(etcd) === 1n ? 1n : this.exact(etcd - 1n) + 1n;
  }

  /** The highest revision of kvraft before the next state: what a client computes as `revision - 1`. */
  highest(etcd: bigint): bigint {
    if (etcd < 1n || etcd > REVISION_MAX || etcd === this.now) return this.exact(etcd);
    if (etcd > this.now) return this.exact(this.now) + (etcd - this.now) * GAP_MAX;
    return this.exact(etcd + 1n) > this.exact(etcd) ? this.exact(etcd + 1n) - 1n : this.exact(etcd);
  }
}

/** Values that each server chooses for itself. All others translate to themselves. */
export class Aliases {
  readonly #toKvraft = new Map<Value, Value>();
  readonly #toEtcd = new Map<Value, Value>();

  get size(): number {
    return this.#toEtcd.size;
  }

  add(etcd: Value, kvraft: Value): void {
    this.#toKvraft.delete(this.#toEtcd.get(kvraft) ?? etcd);
    this.#toKvraft.set(etcd, kvraft);
    this.#toEtcd.set(kvraft, etcd);
  }

  toKvraft = (value: Value): Value => this.#toKvraft.get(value) ?? value;
  toEtcd = (value: Value): Value => this.#toEtcd.get(value) ?? value;
}

export const revisionFields = new Set([
  'revision',
  'create_revision',
  'mod_revision',
  'compact_revision',
  'rev',
]);

/** Copies a message, passing each scalar through `convert` with the name of its field. */
function mapScalars(value: Value, name: string, convert: (name: string, value: Value) => Value): Value {
  if (Array.isArray(value)) return value.map((item: Value) => mapScalars(item, name, convert));
  if (!isFields(value)) return convert(name, value);
  const copy: Record<string, Value> = {};
  for (const key in value) if (value[key] !== undefined) copy[key] = mapScalars(value[key], key, convert);
  return copy;
}

export class Translation {
  readonly revisions = new RevisionMap();
  readonly leases = new Aliases();
  /** The ids and URLs of members, and the cluster id. */
  readonly members = new Aliases();
  /** The keys of locks and elections that contain a lease id of the server's choice. */
  readonly keys = new Aliases();

  /** With `usesGaps`, revisions are moved into the neighboring gap wherever that must not change the result. */
  request(method: string, request: Fields, usesGaps: boolean): Fields {
    const { revisions } = this;
    return mapScalars(request, '', (name, value) => {
      if (typeof value !== 'bigint') return this.#aliasesOf(method, name)?.toKvraft(value) ?? value;
      const isMoved = usesGaps || value > revisions.now;
      if (name === 'start_revision' || name.startsWith('min_'))
        return isMoved ? revisions.lowest(value) : revisions.exact(value);
      if (name.startsWith('max_')) return isMoved ? revisions.highest(value) : revisions.exact(value);
      if (name === 'revision' && usesGaps && method !== 'Compact') return revisions.highest(value);
      if (revisionFields.has(name)) return revisions.exact(value);
      return this.#aliasesOf(method, name)?.toKvraft(value) ?? value;
    }) as Fields;
  }

  /** Leaves the revisions alone, because the comparison unifies them. */
  response(method: string, response: Fields): Fields {
    return mapScalars(response, '', (name, value) =>
      name === 'errors'
        ? this.#withEtcdMember(value as string)
        : (this.#aliasesOf(method, name)?.toEtcd(value) ?? value),
    ) as Fields;
  }

  #withEtcdMember(alarm: string): string {
    return alarm.replace(/(?<=^memberID:)\d+/, (id) => `${this.members.toEtcd(BigInt(id)) as bigint}`);
  }

  #aliasesOf(method: string, field: string): Aliases | undefined {
    if (field === 'key' || field === 'keys') return this.keys;
    if (field === 'lease' || (field === 'ID' && method.startsWith('Lease'))) return this.leases;
    return memberFields.has(field) ? this.members : undefined;
  }
}

const memberFields = new Set(
  'ID cluster_id member_id memberID targetID leader peerURLs clientURLs'.split(' '),
);
