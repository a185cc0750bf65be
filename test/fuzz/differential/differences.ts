/**
 * The known differences from etcd. Each name is the title of an entry under "What is different" in docs/etcd.md, which explains it; a
 * test keeps the two in step. A rule recognizes the mismatches that its difference causes, as narrowly as it can. A string says why the
 * tester needs no rule.
 */
import { child, children, int, itemsOf, revisionIn, show, text, type Fields, type Value } from './codec.ts';
import type { Mismatch } from './compare.ts';
import { errorOf } from './endpoint.ts';
import { MANY_OPS } from './steps.ts';

/** A mismatch with its circumstances. All values are in etcd's terms, except for kvraft's revisions. */
export interface Case extends Mismatch {
  readonly method: string;
  readonly request: Fields;
  /** Undefined for root, and while authentication is disabled. */
  readonly user?: string | undefined;
  readonly results: readonly [etcd: Fields, kvraft: Fields];
  readonly compacted: bigint;
  /** Whether the servers have chosen the id of any lease. */
  readonly hasChosenLeaseIds: boolean;
}

type Rule = (mismatch: Case) => boolean;

const OK = /^$/;
const ANY = /^/;
const DENIED = /permission denied$/;
const ACCESS_ERROR = /(permission denied|user name is empty|invalid auth token)$/;
const OTHER_ERROR = /^(?!.*(permission denied|user name is empty|invalid auth token)$)./;

/** Whether the outcomes differ, and their error messages match the patterns. */
const outcomes = ({ path, results }: Case, etcd: RegExp, kvraft: RegExp): boolean =>
  path === '' && etcd.test(errorOf(results[0]) ?? '') && kvraft.test(errorOf(results[1]) ?? '');

/** The values of a field in a request and all its nested messages. */
export function nested(request: Fields, name: string): Fields[] {
  const ops = [...children(request, 'success'), ...children(request, 'failure')];
  const own =
    name === 'compare'
      ? children(request, name)
      : ops.filter((op) => name in op).map((op) => child(op, name));
  return [...own, ...ops.flatMap((op) => nested(child(op, 'request_txn'), name))];
}

/** Whether etcd runs a transaction through its log. */
export const mayWrite = (txn: Fields): boolean =>
  [...children(txn, 'success'), ...children(txn, 'failure')].some((op) => !('request_range' in op));

/** The puts of a transaction that can follow a deletion of their key. etcd rejects those only if the range has an end. */
export function putsAfterDeletion(txn: Fields): Fields[] {
  const inOrder = (ops: readonly Fields[]): Fields[] =>
    ops.flatMap((op) => [
      op,
      ...['success', 'failure'].flatMap((name) => inOrder(children(child(op, 'request_txn'), name))),
    ]);
  return ['success', 'failure'].flatMap((name) => {
    const starts: string[] = [];
    return inOrder(children(txn, name)).flatMap((op) => {
      const [removal, put] = [child(op, 'request_delete_range'), child(op, 'request_put')];
      if (removal['range_end'] === '\0') starts.push(text(removal, 'key'));
      return starts.some((start) => start <= text(put, 'key')) ? [put] : [];
    });
  });
}

const rangesIn = ({ method, request }: Case): Fields[] =>
  method === 'Range' ? [request] : nested(request, 'request_range');

/** Every key or range that a request names. */
const keysIn = ({ request }: Case): Fields[] => [
  ...[request, child(request, 'create_request'), child(request, 'perm')],
  ...['compare', 'request_range', 'request_delete_range'].flatMap((name) => nested(request, name)),
];

const isEmptyRange = (range: Fields): boolean => {
  const end = text(range, 'range_end');
  return end !== '' && end !== '\0' && end <= text(range, 'key');
};

/** The branches that a transaction and its nested transactions took. */
const branchesOf = (response: Fields): string =>
  `${response['succeeded'] === true}(${children(response, 'responses')
    .map((op) => ('response_txn' in op ? branchesOf(child(op, 'response_txn')) : ''))
    .join()})`;

/** Go sorts up to this many items stably. */
const STABLE_SORT_MAX = 12;

const countsIn = (response: Fields): bigint[] => [
  int(response, 'count'),
  ...children(response, 'responses').flatMap((op) =>
    countsIn(child(op, 'response_range' in op ? 'response_range' : 'response_txn')),
  ),
];

/** The key of the watch event whose `prev_kv` differs, or an empty one for another mismatch. */
function kvWithOtherPrevious({ path, results }: Case): Fields {
  const index = /^events\[(\d+)\]\.prev_kv/.exec(path)?.[1];
  return child(children(results[0], 'events')[Number(index)] ?? {}, 'kv');
}

const hasBoundFrom = (range: Fields, revision: bigint): boolean =>
  Object.keys(range).some((name) => /^(min|max)_/.test(name) && int(range, name) >= revision);

const names = ({ request }: Case, name: string): boolean => Object.values(request).includes(name);
const withoutRoot = (roles: Value | undefined): string =>
  show(itemsOf(roles).filter((role) => role !== 'root'));

export const differences = {
  'Revisions can have gaps': 'revisions are compared through an order-preserving map',

  'Response headers': ({ method, path, etcd }) =>
    etcd === undefined &&
    (/^(Member|Watch$)/.test(method)
      ? path.endsWith('header.revision')
      : /^(Defragment|MoveLeader|Snapshot)$/.test(method) && path === 'header'),

  'Status codes': (each) =>
    (/^(Lock|Unlock|Campaign|Proclaim|Leader|Resign)$/.test(each.method) &&
      each.path.startsWith('$error.') &&
      child(each.results[0], '$error')['code'] === 2n) ||
    (outcomes(each, /^auth: /, ACCESS_ERROR) &&
      errorOf(each.results[0])?.replace('auth', 'etcdserver') === errorOf(each.results[1])),

  'A request with several faults': (each) =>
    (each.user !== undefined &&
      (outcomes(each, ACCESS_ERROR, OTHER_ERROR) || outcomes(each, OTHER_ERROR, ACCESS_ERROR))) ||
    (each.method === 'UserAdd' && !each.request['name'] && outcomes(each, DENIED, /user name is empty/)) ||
    (each.path === 'cancel_reason' &&
      each.results.every((result) => 'canceled' in result) &&
      each.results.filter((result) => ACCESS_ERROR.test(text(result, 'cancel_reason'))).length === 1) ||
    outcomes(each, /(key|lease) not found/, /required revision/) ||
    outcomes(each, /space exceeded|corrupt cluster/, /lease not found|too large lease TTL/) ||
    (each.request['lease'] !== undefined && outcomes(each, /lease not found/, /key not found/)) ||
    (outcomes(each, /provided|key not found/, /too many operations/) &&
      nested(each.request, 'request_txn').some((txn) => children(txn, 'success').length >= MANY_OPS)) ||
    outcomes(each, /provided|duplicate key|key not found|too many operations/, /request is too large/),

  'Revisions in a transaction': (each) =>
    (/\.(kvs\b|more$)/.test(each.path) &&
      mayWrite(each.request) &&
      rangesIn(each).some((range) => hasBoundFrom(range, revisionIn(each.results[0])))) ||
    (outcomes(each, /has been compacted/, /^$|required revision/) &&
      rangesIn(each).some((range) => int(range, 'revision') < 0n)) ||
    (outcomes(each, /^$|required revision/, /required revision/) &&
      nested(each.request, 'request_txn').some((txn) =>
        nested(txn, 'request_range').some((range) => 'revision' in range),
      )),

  'Sorted ranges': (each) =>
    /\bkvs\[/.test(each.path) &&
    rangesIn(each).some(
      ({ sort_target: target = 'KEY', sort_order: order = 'NONE', limit = 0n }) =>
        target !== 'KEY' &&
        ((order === 'NONE' && (limit as bigint) > 0n) ||
          countsIn(each.results[0]).some((count) => count > STABLE_SORT_MAX)),
    ),

  'A key that a transaction deletes and puts again': 'sequence-run.ts skips what would crash etcd',

  'Lease ids that the server chooses': ({ path, request, results, hasChosenLeaseIds }) =>
    hasChosenLeaseIds &&
    (path === '' || branchesOf(results[0]) !== branchesOf(results[1])) &&
    nested(request, 'compare').some(
      ({ target, result }) => target === 'LEASE' && (result === 'GREATER' || result === 'LESS'),
    ),

  'Keys with a TTL': 'the etcd API cannot set one',
  Keys: 'no key is drawn that exceeds the limit',
  'The comparisons of a transaction that writes': 'no transaction is that large',
  Responses: 'no response is that large',

  Compaction: (each) => {
    const { method, request, etcd, compacted } = each;
    if (method === 'Compact')
      return compacted <= 1n && int(request, 'revision') <= 1n && outcomes(each, /has been compacted/, OK);
    return etcd === undefined && kvWithOtherPrevious(each)['mod_revision'] === compacted;
  },

  'A server accepts 32,768 watches': 'no sequence opens that many',
  'Progress notifications': 'watches.ts checks those that etcd does not send',
  'A watch gets a very large revision in fragments': 'no revision is that large',

  // The tester closes its watches before it changes permissions.
  'Watches and permissions': ({ method, request, user, results: [etcd, kvraft] }) =>
    method === 'Watch' &&
    user !== undefined &&
    ([kvraft, ...children(kvraft, 'replies')].some((result) =>
      errorOf(result)?.endsWith('invalid auth token'),
    ) ||
      (child(request, 'create_request')['range_end'] === '\0' &&
        !('canceled' in etcd) &&
        DENIED.test(text(kvraft, 'cancel_reason')))),

  "memcached's `flush_all`": 'it is not part of the etcd API',

  Users: (each) => outcomes(each, ANY, /^kvraft: (invalid name|no administrator could log in)/),

  'The role `root`': (each) =>
    (each.method === 'RoleList' &&
      each.path === 'roles' &&
      withoutRoot(each.etcd) === withoutRoot(each.kvraft)) ||
    (names(each, 'root') &&
      ((each.method === 'RoleGet' && each.path.startsWith('perm')) ||
        outcomes(each, /role name not found|invalid auth management/, /^$|not granted/) ||
        outcomes(each, OK, /role name already exists/) ||
        (each.method === 'RoleRevokePermission' && outcomes(each, /not granted/, OK)))),

  Permissions: (each) =>
    (each.method === 'Txn' &&
      outcomes(each, OK, /user name is empty/) &&
      !show(each.request).includes('key')) ||
    (each.user !== undefined &&
      keysIn(each).some(isEmptyRange) &&
      (outcomes(each, DENIED, OK) || outcomes(each, OK, DENIED))) ||
    (each.method === 'RoleRevokePermission' &&
      outcomes(each, /not granted/, OK) &&
      text(each.request, 'range_end') === `${text(each.request, 'key')}\0`) ||
    (each.method === 'RoleGrantPermission' &&
      (outcomes(each, ANY, /too many bytes in a prefix/) ||
        (outcomes(each, /invalid auth management/, /^$|role name not found/) &&
          text(child(each.request, 'perm'), 'key') === ''))),

  'Calls that any user can make': (each) =>
    outcomes(each, DENIED, OK) &&
    (/^(AuthEnable|AuthStatus|Status)$/.test(each.method) ||
      (each.method === 'UserChangePassword' && each.request['name'] === each.user)),

  Passwords: (each) =>
    each.method === 'Authenticate' &&
    (outcomes(each, /no password user/, /^$|authentication failed/) ||
      (outcomes(each, OK, /authentication failed/) && each.request['password'] === '')),

  Leases: (each) =>
    each.user !== undefined &&
    each.method.startsWith('Lease') &&
    (outcomes(each, OK, DENIED) || outcomes(each, DENIED, OK) || each.path === 'leases'),

  'Attaching a key to a lease': 'sequence-run.ts skips the requests that etcd denies for this reason',

  'A repeated lock or campaign': 'waiters.ts skips a call whose key exists',
  'Locks and elections': (each) => each.method === 'Campaign' && outcomes(each, OK, /session is expired/),

  Members: (each) =>
    (each.method === 'MemberUpdate' && each.path.endsWith('isLearner')) ||
    outcomes(each, /re-configuration failed|in sync with leader/, /^kvraft: /) ||
    outcomes(each, /too many learner members/, OK) ||
    outcomes(each, /member ID already exist/, /Peer URLs already exists/),

  Snapshots: 'their content is not compared',

  // etcd answers for the revision of an earlier compaction from a cache.
  Hashes: ({ method, path, request, etcd, compacted }) =>
    path === 'hash' ||
    (path === 'compact_revision' && method === 'HashKV' && compacted <= 1n && etcd !== -1n) ||
    (method === 'HashKV' && int(request, 'revision') !== 0n && int(request, 'revision') <= compacted),

  Alarms: (each) =>
    (each.method === 'Alarm' &&
      int(each.request, 'memberID') > 2n ** 53n &&
      outcomes(each, OK, /member not found/)) ||
    (nested(each.request, 'request_txn').length > 0 &&
      (outcomes(each, ANY, /database space exceeded/) ||
        outcomes(each, /corrupt cluster/, /^$|required revision/))),

  Version: (each) =>
    (each.method === 'Status' && /^(version|storageVersion|dbSizeQuota|downgradeInfo)$/.test(each.path)) ||
    each.path === 'hash_revision' ||
    (each.method === 'Downgrade' && outcomes(each, ANY, /does not implement/)),
} satisfies Record<string, Rule | string>;

export type Difference = keyof typeof differences;

/** Returns the listed difference that causes a mismatch, if there is one. */
export const explain = (mismatch: Case): Difference | undefined =>
  (Object.keys(differences) as Difference[]).find((name) => {
    const rule: Rule | string = differences[name];
    return typeof rule !== 'string' && rule(mismatch);
  });
