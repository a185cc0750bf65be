/** Compares a result of etcd with one of kvraft, field by field. */
import { int, isFields, show, type Fields, type Value } from './codec.ts';
import { errorOf } from './endpoint.ts';
import { revisionFields, type RevisionMap } from './translation.ts';

export interface Mismatch {
  /** The field, such as `kvs[1].lease`. Empty if the results differ as a whole. */
  readonly path: string;
  readonly etcd: Value | undefined;
  readonly kvraft: Value | undefined;
}

/** Fields whose values depend on the implementation. They must only be present on both sides or on neither. */
const OPAQUE = new Set(
  'raft_term raftTerm raftIndex raftAppliedIndex dbSize dbSizeInUse authRevision token'.split(' '),
);
/** The servers count down a lease from slightly different moments, and etcd renews it for a `Lock`. */
const TTL_TOLERANCE_S = 60;
/** Lists that etcd returns in no particular order. */
const UNORDERED = new Set(['leases', 'keys', 'members', 'perm', 'alarms']);

/** Both results use etcd's ids. Revisions are compared through the map, which learns the new ones. */
export function compare(etcd: Fields, kvraft: Fields, revisions: RevisionMap): Mismatch[] {
  if (errorOf(etcd) !== errorOf(kvraft)) return [{ path: '', etcd, kvraft }];
  const isCountingDown =
    'grantedTTL' in etcd && Math.abs(Number(int(etcd, 'TTL') - int(kvraft, 'TTL'))) <= TTL_TOLERANCE_S;
  const mismatches: Mismatch[] = [];
  const visit = (path: string, name: string, left: Value | undefined, right: Value | undefined): void => {
    if (isFields(left) && isFields(right)) {
      const prefix = path === '' ? '' : `${path}.`;
      for (const key in left) visit(prefix + key, key, left[key], right[key]);
      for (const key in right) if (!(key in left)) visit(prefix + key, key, undefined, right[key]);
    } else if (Array.isArray(left) && Array.isArray(right) && left.length === right.length) {
      const [lefts, rights] = [ordered(name, left), ordered(name, right)];
      for (const [i, item] of lefts.entries()) visit(`${path}[${i}]`, name, item, rights[i]);
    } else if (!isEquivalent(name, left, right, revisions))
      mismatches.push({ path, etcd: left, kvraft: right });
  };
  visit('', '', etcd, isCountingDown ? { ...kvraft, TTL: etcd['TTL'] } : kvraft);
  return mismatches;
}

const sortKey = (item: Value): string =>
  show(isFields(item) ? [item['ID'], item['key'], item['range_end'], item['memberID'], item['alarm']] : item);

const ordered = (name: string, items: readonly Value[]): readonly Value[] =>
  UNORDERED.has(name) ? items.toSorted((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1)) : items;

function isEquivalent(name: string, left: unknown, right: unknown, revisions: RevisionMap): boolean {
  if (left === undefined || right === undefined) return left === right;
  if (revisionFields.has(name) && typeof left === 'bigint' && typeof right === 'bigint')
    return revisions.unify(left, right);
  return left === right || OPAQUE.has(name);
}
