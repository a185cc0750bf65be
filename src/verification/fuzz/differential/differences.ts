/**
 * The known differences from etcd. Each name is the title of an entry under "What is different" in docs/etcd.md, which explains it; a
 * test keeps the two in step. A rule recognizes the mismatches that its difference causes, as narrowly as it can. A string says why the
 * tester needs no rule.
 */
import { child, children, int, text, type Fields } from './codec.ts';
import type { Mismatch } from './compare.ts';
import { errorOf } from './endpoint.ts';

/** A mismatch with its circumstances. All values are in etcd's terms, except for kvraft's revisions. */
export interface Case extends Mismatch {
  readonly method: string;
  readonly request: Fields;
  /** Undefined for root, and while authentication is disabled. */
  readonly user?: string | undefined;
  readonly results: readonly [etcd: Fields, kvraft: Fields];
}

type Rule = (mismatch: Case) => boolean;

const OK = /^$/;
const FAILED = /./;
const DENIED = /permission denied$/;
const ACCESS_ERROR = /(permission denied|user name is empty|invalid auth token)$/;
const OTHER_ERROR = /^(?!.*(permission denied|user name is empty|invalid auth token)$)./;

/** Whether the outcomes differ, and their error messages match the patterns. */
const outcomes = ({ path, results }: Case, etcd: RegExp, kvraft: RegExp): boolean =>
  path === '' && etcd.test(errorOf(results[0]) ?? '') && kvraft.test(errorOf(results[1]) ?? '');

/** The values of a field in a request and all its nested messages. */
function nested(request: Fields, name: string): Fields[] {
  const ops = [...children(request, 'success'), ...children(request, 'failure')];
  const own =
    name === 'compare'
      ? children(request, name)
      : ops.filter((op) => name in op).map((op) => child(op, name));
  return [...own, ...ops.flatMap((op) => nested(child(op, 'request_txn'), name))];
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

const isSortedByOther = (range: Fields): boolean => (range['sort_target'] ?? 'KEY') !== 'KEY';
const isCoordination = ({ method }: Case): boolean =>
  /^(Lock|Unlock|Campaign|Proclaim|Leader|Resign|Observe)$/.test(method);
const names = ({ request }: Case, name: string): boolean => Object.values(request).includes(name);

export const differences = {
  'Revisions can have gaps': 'revisions are compared through an order-preserving map',
  'Response headers': ({ method, path, etcd }) =>
    etcd === undefined &&
    (/^(Member|Watch$)/.test(method)
      ? path.endsWith('header.revision')
      : /^(Defragment|MoveLeader|Snapshot)$/.test(method) && path === 'header'),
  'Status codes': (each) =>
    (isCoordination(each) &&
      /^\$error\.(code|status)$/.test(each.path) &&
      child(each.results[0], '$error')['code'] === 2n) ||
    (outcomes(each, /^auth: /, ACCESS_ERROR) &&
      errorOf(each.results[0])?.replace('auth', 'etcdserver') === errorOf(each.results[1])),
  'A request with several faults': (each) =>
    each.user !== undefined &&
    (outcomes(each, ACCESS_ERROR, OTHER_ERROR) || outcomes(each, OTHER_ERROR, ACCESS_ERROR)),
  'Sorted ranges': (each) =>
    /kvs\b/.test(each.path) &&
    rangesIn(each).some(
      (range) =>
        isSortedByOther(range) && (range['sort_order'] ?? 'NONE') === 'NONE' && int(range, 'limit') > 0n,
    ),
  'A put into a deleted range': (each) =>
    outcomes(each, /(?:)/, /duplicate key/) &&
    nested(each.request, 'request_delete_range').some((range) => range['range_end'] === '\0'),
  'Comparing lease ids': (each) =>
    nested(each.request, 'compare').some(
      ({ target, result }) => target === 'LEASE' && (result === 'GREATER' || result === 'LESS'),
    ),
  Keys: 'no longer keys are drawn',
  'A transaction': 'no transaction is that large',
  'A server accepts 32,768 watches': 'no sequence opens that many',
  'Progress notifications': 'watches.ts checks those that etcd does not send',
  "memcached's `flush_all`": 'it is not part of the etcd API',
  Users: (each) =>
    names(each, 'a:b') || (each.method === 'AuthEnable' && outcomes(each, OK, /^kvraft: no administrator/)),
  'The root role': (each) =>
    /^(Role|UserGrantRole|UserRevokeRole)/.test(each.method) &&
    (names(each, 'root') || each.method === 'RoleList'),
  Permissions: (each) =>
    (each.user !== undefined &&
      keysIn(each).some(isEmptyRange) &&
      (outcomes(each, DENIED, OK) || outcomes(each, OK, DENIED))) ||
    (each.method === 'RoleGrantPermission' &&
      outcomes(each, /invalid auth management/, /^$|role name not found/) &&
      text(child(each.request, 'perm'), 'key') === ''),
  'Calls that any user can make': (each) =>
    outcomes(each, DENIED, OK) &&
    (/^(AuthEnable|AuthStatus|Status)$/.test(each.method) ||
      (each.method === 'UserChangePassword' && each.request['name'] === each.user)),
  Passwords: (each) =>
    each.method === 'Authenticate' &&
    (outcomes(each, /no password user/, /(?:)/) ||
      (outcomes(each, OK, /authentication failed/) && each.request['password'] === '')),
  Leases: (each) =>
    each.user !== undefined &&
    each.method.startsWith('Lease') &&
    (outcomes(each, OK, DENIED) || outcomes(each, DENIED, OK) || each.path === 'leases'),
  'Locks and elections': (each) => each.method === 'Campaign' && outcomes(each, OK, /session is expired/),
  'Member ids': (each) =>
    each.method.startsWith('Member') &&
    outcomes(each, /re-configuration failed|learner member/, /^$|^kvraft: /),
  Snapshots: 'their content is not compared',
  Hashes: ({ path }) => path === 'hash',
  Alarms: (each) => each.request['action'] === 'ACTIVATE' && outcomes(each, OK, /^kvraft: alarms/),
  Version: (each) =>
    (each.method === 'Status' && each.path === 'version') ||
    (each.method === 'Downgrade' && outcomes(each, /(?:)/, FAILED)),
} satisfies Record<string, Rule | string>;

export type Difference = keyof typeof differences;

/** Returns the listed difference that causes a mismatch, if there is one. */
export const explain = (mismatch: Case): Difference | undefined =>
  (Object.keys(differences) as Difference[]).find((name) => {
    const rule: Rule | string = differences[name];
    return typeof rule !== 'string' && rule(mismatch);
  });
