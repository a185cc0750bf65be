/** Converts between kvraft's grants and etcd's permissions: READ, WRITE or both, on a key or a range. */
import { bytesOf, textOf } from '../../../../base/byte-strings.ts';
import type { Grants, KeyRange, RangeGrant } from '../../../../api/access-change.ts';
import { rangeOf } from '../../../../api/transaction.ts';
import type { ValueOf } from '../wire/message.ts';
import type { Permission as PermissionMessage } from '../wire/messages/auth.ts';

export type Permission = ValueOf<typeof PermissionMessage>;

const levels = { READ: 'read', WRITE: 'write', READWRITE: 'both' } as const;
const permTypes = { read: 'READ', write: 'WRITE', both: 'READWRITE' } as const;

/** The `range_end` that means all keys from `key` on. */
const OPEN_END = '\0';

/** The key range of a request or permission. A start at the lowest possible key is treated as unbounded. */
export function keysOf(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  const start = textOf(key);
  const end = textOf(rangeEnd);
  if (end === '') return { start, end: `${start}\0` };
  return { start: start === '\0' ? '' : start, end: end === OPEN_END ? null : end };
}

function permissionOf({ right, start, end }: RangeGrant): Permission {
  const rangeEnd = end === null ? OPEN_END : end === `${start}\0` ? '' : end;
  return {
    permType: permTypes[right],
    key: bytesOf(start === '' ? '\0' : start),
    range_end: bytesOf(rangeEnd),
  };
}

/** The permissions of a role, sorted by key. */
export const permissionsOf = (grants: Grants): Permission[] =>
  rangesOf(grants)
    .toSorted((a, b) => (a.start < b.start ? -1 : 1))
    .map(permissionOf);

/** Adds a permission to the grants, replacing any on the same range. */
export function withPermission(grants: Grants, { permType, key, range_end }: Permission): Grants {
  const keys = keysOf(key, range_end);
  return replaced(grants, keys, [{ right: levels[permType], ...keys }]);
}

/** Removes the permission on exactly this range. Returns null if there is none. */
export const withoutPermission = (grants: Grants, keys: KeyRange): Grants | null =>
  rangesOf(grants).some((range) => isSame(range, keys)) ? replaced(grants, keys, []) : null;

/** Carries over all that etcd lacks, such as managing other prefixes, taking backups, and the rules for Redis. */
function replaced(grants: Grants, keys: KeyRange, added: readonly RangeGrant[]): Grants {
  const others = rangesOf({ ...grants, manage: [] }).filter((range) => !isSame(range, keys));
  const manage = grants.manage.filter((prefix) => !isSame(rangeOf(prefix), keys));
  const { read: _read, write: _write, manage: _manage, ranges: _ranges, ...kept } = grants;
  return { ...grantsOf([...others, ...added]), manage, ...kept };
}

const rangesOf = ({ read, write, manage, ranges = [] }: Grants): RangeGrant[] => [
  ...read.map((prefix) => ({ right: 'read' as const, ...rangeOf(prefix) })),
  ...[...write, ...manage].map((prefix) => ({ right: 'both' as const, ...rangeOf(prefix) })),
  ...ranges,
];

const isSame = (a: KeyRange, b: KeyRange): boolean => a.start === b.start && a.end === b.end;

/** Stores ranges as prefixes where possible, because kvraft's other interfaces show and edit prefixes. */
function grantsOf(all: readonly RangeGrant[]): Grants {
  const isPrefix = ({ start, end, right }: RangeGrant): boolean =>
    right !== 'write' && end === rangeOf(start).end;
  const prefixes = (right: RangeGrant['right']): string[] =>
    all.filter((range) => range.right === right && isPrefix(range)).map(({ start }) => start);
  const ranges = all.filter((range) => !isPrefix(range));
  const grants = { read: prefixes('read'), write: prefixes('both'), manage: [] };
  return ranges.length === 0 ? grants : { ...grants, ranges };
}
