import { decodeUtf8 } from '../../../base/byte-strings.ts';
import { KvraftError } from '../../../common/errors.ts';
import {
  excessOf,
  isQuotaChange,
  isRoleChange,
  type KeyRange,
  type RoleChange,
} from '../../../api/access-change.ts';
import { AWAITING_RESTORE, type AccessView } from '../../../state/access/access.ts';
import { commandDenial, patternDenial, type Permissions } from '../../../state/access/permissions.ts';
import { keyTooLong, longestKeyOf } from '../../../state/format/key-sizes.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import { readsBack, rowOf, tooNew } from '../../../api/operations.ts';
import { isKeyOp, SHARED_OWNER, type LeaseOp, type Op, type StateOp } from '../../../api/ops.ts';
import {
  prefixEnd,
  onlyKeyOf,
  putsOf,
  touchedBy,
  rangeOf,
  type TransactionRequest,
} from '../../../api/transaction.ts';
import {
  CHANNELS_PREFIX,
  REDIS_PREFIX,
  type KeyAccess,
  type RedisRequest,
} from '../../../api/redis/request.ts';
import { unallowable, undeniable, unknownRule } from '../../../state/redis/command-names.ts';
import { needAt } from '../../../state/redis/key-spec.ts';
import {
  firstDenied,
  namedKeys,
  namesOnlyKeys,
  scannedPrefixes,
  usesScripts,
} from '../../../state/redis/table.ts';
import type { AccessRequest } from '../requests.ts';
import { describeOp, describeRedis } from '../../../state/machine/describe.ts';
import type { Refused } from '../refusals.ts';
import type { Auditor } from './auditor.ts';
import { denied, unauthenticated, type Principal } from './principal.ts';
import type { RequestRates } from './request-rates.ts';
import { liftRefusal } from './restrictions.ts';

type WriteRequest = Extract<AccessRequest, { readonly type: 'write' }>;

type OtherOp = Exclude<StateOp, { readonly op: 'redis' }>;

/** Why permissions do not allow a request: the action, which completes "is not allowed to", or the key that no rule matches. */
type Missing = string | { readonly unmatched: string };

export interface PolicySetup {
  readonly machine: Pick<
    KvStateMachine,
    'access' | 'quotas' | 'release' | 'settings' | 'lease' | 'leaseKeys' | 'isLoading'
  >;
  readonly rates: RequestRates;
  /** Null without an audit log. */
  readonly auditor: Auditor | null;
  /** The server itself, which is exempt from permissions, rate quotas and auditing. */
  readonly self: Principal;
  /** True on the servers of a secure cluster, which can be waiting for a restore. */
  readonly keepsAuthentication?: boolean | undefined;
  /** If not empty, the error for disabling authentication, after which the server would be closed. */
  readonly whyAuthenticationStays?: string | undefined;
}

/** Is refused for the reasons that concern all Redis requests. */
const EMPTY_REDIS_WRITE: WriteRequest = { type: 'write', ops: [{ op: 'redis', request: null }] };

const stillLoading = (): KvraftError =>
  new KvraftError('RESTORING', "the server is loading Redis's files: try again later", { retryable: true });

/**
 * Admits or refuses every request of every protocol, by the state that this server has applied: first limits, authentication and permissions,
 * then rate quotas, then the audit log. Denied requests consume no rate quota. The state machine enforces storage quotas, because
 * they depend on the order of the log.
 */
export class Policy {
  readonly #setup: PolicySetup;

  constructor(setup: PolicySetup) {
    this.#setup = setup;
  }

  /** Admits a group of Redis requests at once, if `decide` would admit any request of the principal, and neither count nor audit it. */
  admitsAllRedis(principal: Principal): boolean {
    const { machine, auditor } = this.#setup;
    if (auditor !== null || machine.quotas.limitsRates) return false;
    return (
      principal.enforcedPermissions?.runsAllRedis !== false &&
      this.denial(principal, EMPTY_REDIS_WRITE) === null
    );
  }

  /**
   * Returns null if the request is admitted, and then counts and audits it. Without `isFinal` a refusal has no effect, because the
   * caller will ask again behind a read barrier.
   */
  decide(principal: Principal, request: AccessRequest, isFinal: boolean): KvraftError | null {
    const { machine, rates, auditor, self } = this.#setup;
    const denial = this.denial(principal, request);
    if (principal === self) return denial;
    if (denial !== null) {
      if (isFinal && isAccessError(denial)) {
        auditor?.record(principal, request, false);
        const reason = denial.code === 'PERMISSION_DENIED' ? 'permission' : 'authentication';
        principal.wasDenied(reason, describe(request, denial.index));
      }
      if (isFinal && denial instanceof DeniedCommand) auditor?.recordDeniedCommand(principal, denial.command);
      if (isFinal && denial.code === 'TOO_LARGE') principal.refused('keyBytesMax', describe(request));
      return denial;
    }
    if ('isStep' in request && request.isStep) return null;
    const tooMany = machine.quotas.limitsRates
      ? ((runsScript(request) ? rates.debtRefusal(principal.peer) : null) ??
        rates.refusal(countedBy(request, principal.enforcedPermissions, this.#databases)))
      : null;
    if (tooMany === null) auditor?.record(principal, request, true);
    else if (isFinal) principal.refused('rateQuota', describe(request));
    return tooMany;
  }

  /** Counts the keys that a script has used without declaring them. They are known only after it has run. */
  countUndeclared(principal: Principal, request: RedisRequest, accesses: readonly KeyAccess[]): void {
    if (!this.#setup.machine.quotas.limitsRates || !usesScripts(request)) return;
    const keys = new Set(
      accesses.flatMap(({ key, isPrefix, isAllowed }) => (isAllowed && !isPrefix ? key : [])),
    );
    for (const { key } of namedKeys(request, this.#databases)) keys.delete(key);
    const ranges = accesses.flatMap(({ key, isPrefix, isAllowed }) =>
      isAllowed && isPrefix ? rangeOf(key) : [],
    );
    this.#setup.rates.charge(principal.peer, [...keys, ranges]);
  }

  /** Why the request is not allowed, regardless of rate quotas; null if it is. Counts and audits nothing. */
  denial(principal: Principal, request: AccessRequest): KvraftError | null {
    const { machine, self } = this.#setup;
    if (request.type === 'write') {
      const { release } = machine;
      const invalid = tooNew(request.ops, release) ?? oversizedKey(request);
      if (invalid !== null || request.terms?.isGranted === true) return invalid;
    }
    if (principal === self) return null;
    if (!machine.access.isOn) {
      // The server may be waiting for its users, or be in protected mode.
      if (!principal.isAuthenticated) return principal.refusal;
      principal.count();
      return request.type === 'write'
        ? (switchDenial(principal, request.ops) ?? invalidChange(request.ops, machine.access))
        : null;
    }
    const permissions = principal.permissions;
    if (permissions === null) return principal.refusal;
    principal.noteRequest();
    const byRules = principal.redisRefusal(request);
    if (byRules !== null) return byRules;
    // The Redis port decides for each command.
    if (machine.isLoading && principal.protocol !== 'redis') return stillLoading();
    if (this.#setup.keepsAuthentication === true && machine.access.roles.has(AWAITING_RESTORE)) {
      const writesKeys = request.type === 'write' && request.ops.some(({ op }) => op !== 'access');
      if (writesKeys || !permissions.mayAll('manage')) return awaitingRestore();
    }
    if (request.type === 'write')
      return this.#writeDenial(principal, permissions, request) ?? invalidChange(request.ops, machine.access);
    const command = request.type === 'redis' ? deniedIn(request.request, principal, permissions) : null;
    if (command !== null) return new DeniedCommand(principal.user, command);
    const missing = missingFor(request, permissions, this.#databases);
    return missing === null ? null : refusalOf(principal.user, missing);
  }

  /** Whether an operation renews or revokes a lease whose owner cannot be checked. The caller needs a read barrier first. */
  hasUnknownLease(ops: readonly Op[]): boolean {
    return this.#setup.machine.access.isOn && ops.some(this.#isOnUnknownLease);
  }

  /** Makes admitted operations on unknown leases fail with `lease-not-found`, even if another user gets the id before they are applied. */
  withoutUnknownLeases(ops: readonly Op[]): readonly Op[] {
    if (!this.hasUnknownLease(ops)) return ops;
    return ops.map((op) => (this.#isOnUnknownLease(op) ? { ...op, lease: 0 } : op));
  }

  readonly #isOnUnknownLease = (op: Op): op is LeaseOp<'lease-keep-alive'> | LeaseOp<'lease-revoke'> =>
    (op.op === 'lease-keep-alive' || op.op === 'lease-revoke') &&
    this.#setup.machine.lease(op.lease) === undefined;

  get #databases(): number {
    return this.#setup.machine.settings.redisDatabases;
  }

  #writeDenial(
    principal: Principal,
    permissions: Permissions,
    { ops, terms }: WriteRequest,
  ): KvraftError | null {
    let leases: Set<number> | undefined;
    for (const [index, op] of ops.entries()) {
      const command = op.op === 'redis' ? op.request && deniedIn(op.request, principal, permissions) : null;
      if (command !== null) return new DeniedCommand(principal.user, command, index);
      const missing = this.#missingFor(op, principal, permissions);
      if (missing !== null) return refusalOf(principal.user, missing, index);
      const { whyAuthenticationStays = '' } = this.#setup;
      if (whyAuthenticationStays !== '' && switchesTo(false, op))
        return new KvraftError('INVALID_ARGUMENT', whyAuthenticationStays);
      // As in etcd, a user must not add a key that keeps the users of a shared lease from revoking it.
      for (const lease of attachedTo(op)) {
        if (this.#setup.machine.lease(lease)?.owner !== SHARED_OWNER || leases?.has(lease) === true) continue;
        if (!this.#mayWriteKeysOf(lease, permissions))
          return denied(principal.user, 'attach keys to this lease', index);
        (leases ??= new Set()).add(lease);
      }
    }
    const lock = terms?.fence?.lock;
    return lock === undefined || permissions.may('read', lock)
      ? null
      : denied(principal.user, onKey('read', lock));
  }

  /** Describes the action that the permissions do not allow, or returns null if the operation is allowed. */
  #missingFor(op: Op, principal: Principal, permissions: Permissions): Missing | null {
    if (op.op === 'redis') return op.request && missingForRedis(op.request, permissions, this.#databases);
    if (!isKeyOp(op)) return this.#allows(op, principal, permissions) ? null : actionOf(op);
    const { right } = rowOf(op);
    if (!permissions.may(right, op.key)) return onKey(right, op.key);
    // A range that was granted through the etcd API can be write-only.
    const returnsValue = readsBack(op) || op.op === 'increment';
    return returnsValue && !permissions.may('read', op.key) ? onKey('read', op.key) : null;
  }

  #allows(op: OtherOp, principal: Principal, permissions: Permissions): boolean {
    if (permissions.mayAll('manage')) return true;
    switch (op.op) {
      case 'flush':
        return false;
      case 'lease-grant':
      case 'lease-open':
        return permissions.mayAny('write');
      case 'transaction':
        for (const { right, range } of op.transaction === null ? [] : touchedBy(op.transaction))
          if (!permissions.mayRange(right, range.start, range.end)) return false;
        return true;
      case 'lease-keep-alive':
      case 'lease-revoke': {
        const { machine } = this.#setup;
        const owner = machine.lease(op.lease)?.owner ?? 0;
        if (!permissions.mayAny('write')) return false;
        if (owner !== SHARED_OWNER) return owner === 0 || owner === principal.userId;
        return op.op !== 'lease-revoke' || this.#mayWriteKeysOf(op.lease, permissions);
      }
      case 'access': {
        // Users are allowed to change their own password, but not to add others, which would survive its rotation, or to accept any.
        const { change } = op;
        if (change?.action !== 'set-user' || change.user !== principal.user) return false;
        return (change.roles ?? change.rules ?? change.isOff ?? change.password?.input) === undefined;
      }
    }
  }

  #mayWriteKeysOf(lease: number, permissions: Permissions): boolean {
    if (permissions.mayAll('write')) return true;
    for (const key of this.#setup.machine.leaseKeys(lease)) if (!permissions.may('write', key)) return false;
    return true;
  }
}

/** The error for a Redis command that a role denies. */
class DeniedCommand extends KvraftError {
  readonly command: string;

  constructor(user: string, command: string, index?: number) {
    super('PERMISSION_DENIED', commandDenial(user, command), { ...(index !== undefined && { index }) });
    this.command = command;
  }
}

/** The command that the user's roles deny, or null. As in Redis, a Redis client keeps the database that it has selected. */
const deniedIn = (request: RedisRequest, { protocol }: Principal, permissions: Permissions): string | null =>
  protocol === 'redis' || permissions.maySelect(request.database)
    ? firstDenied(request, permissions)
    : 'select';

function refusalOf(user: string, missing: Missing, index?: number): KvraftError {
  if (typeof missing === 'string') return denied(user, missing, index);
  const { unmatched: key } = missing;
  const name = decodeUtf8(key.slice(key.indexOf('/', REDIS_PREFIX.length) + 1));
  const message = patternDenial(key.startsWith(CHANNELS_PREFIX) ? 'channel' : 'key', name);
  return new KvraftError('PERMISSION_DENIED', message, { ...(index !== undefined && { index }) });
}

/** A user who has only Redis's rules gets Redis's error. */
const onRedisKey = (permissions: Permissions, right: string, key: string): Missing =>
  permissions.hasOnlyRules ? { unmatched: key } : onKey(right, key);

const NO_LEASES: readonly number[] = [];

/** The leases to which an operation can attach keys. */
function attachedTo(op: Op): readonly number[] {
  if (op.op === 'set' || op.op === 'cas') return op.lease ? [op.lease] : NO_LEASES;
  return op.op === 'transaction' && op.transaction !== null ? leasesOfPuts(op.transaction) : NO_LEASES;
}

const leasesOfPuts = (transaction: TransactionRequest): number[] =>
  putsOf(transaction).flatMap(({ lease }) => lease || []);

/** Describes the action that the permissions do not allow, or returns null if the request is allowed. */
function missingFor(
  request: Exclude<AccessRequest, WriteRequest>,
  permissions: Permissions,
  databases: number,
): Missing | null {
  if (request.type === 'redis') return missingForRedis(request.request, permissions, databases);
  if (request.type === 'admin') return missingForAdmin(request, permissions);
  if (request.type !== 'any' && request.redis !== undefined && permissions.hasRules) {
    const pattern = request.redis.patterns?.find((each) => !permissions.maySubscribe(each));
    const { right = 'read' } = request;
    const key =
      request.type === 'keys' ? request.keys.find((each) => !permissions.mayUse(right, each)) : undefined;
    const unmatched = pattern === undefined ? key : CHANNELS_PREFIX + pattern;
    return unmatched === undefined ? null : onRedisKey(permissions, right, unmatched);
  }
  if (request.type === 'any' || (request.type === 'range' && request.isPartial === true)) {
    if (request.right === undefined || permissions.mayAny(request.right)) return null;
    return request.type === 'any' && request.key !== undefined
      ? onKey(request.right, request.key)
      : request.right;
  }
  const { right = 'read' } = request;
  if (request.type === 'keys') {
    const key = request.keys.find((key) => !permissions.may(right, key));
    return key === undefined ? null : onKey(right, key);
  }
  const { start, end } = request.range;
  return permissions.mayRange(right, start, end) ? null : onRange(right, request.range);
}

function missingForAdmin(
  { action, command }: Extract<AccessRequest, { readonly type: 'admin' }>,
  permissions: Permissions,
): string | null {
  if (command !== undefined && permissions.administers(command)) return null;
  if (action === 'backup' || action === 'backup-taken')
    return permissions.mayBackUp
      ? null
      : `run ${action}, which requires an administrator or the backup permission`;
  return permissions.mayAll('manage') ? null : `run ${action}, which requires an administrator`;
}

/** Most Redis writes reveal something about the old value, so they need a range with both permissions. A pattern allows what it does in Redis. */
function missingForRedis(request: RedisRequest, permissions: Permissions, databases: number): Missing | null {
  if (permissions.runsAllRedis) return null;
  if (permissions.usesAllKeys && request.database < databases && namesOnlyKeys(request)) return null;
  for (const { command, args, right, key, position = 0, isPrefix } of namedKeys(request, databases)) {
    if (isPrefix) {
      if (permissions.grants(command.name)) continue;
      if (!permissions.mayRange(right, key, prefixEnd(key))) return onRange(right, rangeOf(key));
      if (permissions.hasKeyPatterns) continue;
    }
    if (!permissions.mayUse(right, key, needAt(permissions, command.keys, args, position)))
      return onRedisKey(permissions, right, key);
    // A pattern has allowed all that the command does.
    if (!permissions.hasKeyPatterns && !permissions.mayUse('read', key)) return onKey('read', key);
  }
  // A script need not name a key, but every replica stores it, and it can evict the scripts of other users.
  return !permissions.hasRules && !permissions.mayAny('read') && usesScripts(request) ? 'use scripts' : null;
}

/**
 * Refuses a key above the ceiling of the log's format, because that key would make every replica reject its whole batch. The protocols
 * enforce the configured limit, which is lower, while they parse.
 */
function oversizedKey({ ops, terms }: WriteRequest): KvraftError | null {
  let longest = terms?.fence?.lock.length ?? 0;
  for (const op of ops) longest = Math.max(longest, longestKeyOf(op));
  return keyTooLong(longest);
}

/** Only a user who could disable authentication again is allowed to enable it. */
function switchDenial(principal: Principal, ops: readonly Op[]): KvraftError | null {
  if (!ops.some((op) => switchesTo(true, op))) return null;
  const permissions = principal.permissions;
  if (permissions === null) return unauthenticated(ADMINISTRATOR_REQUIRED);
  return permissions.mayAll('manage') ? null : denied(principal.user, 'manage users');
}

/** Checked after permissions, because a change can be derived from a user or role that the principal is not allowed to see. */
function invalidChange(ops: readonly Op[], access: AccessView): KvraftError | null {
  const { roles } = access;
  let changes: RoleChange[] | undefined;
  for (const op of ops) {
    if (op.op !== 'access' || op.change === null) continue;
    const { change } = op;
    const { deny = [], allow = [], rules = [] } = change.action === 'set-role' ? change.grants : {};
    // ACL SETUSER also accepts the commands of Redis that kvraft lacks, and an edit of the role must be able to keep them.
    const kept = new Set(change.action === 'set-role' ? roles.get(change.role)?.rules : []);
    const added = rules.filter((rule) => !kept.has(rule));
    const fault = excessOf(change) ?? undeniable(deny) ?? unallowable(allow) ?? unknownRule(added);
    if (fault !== null) return fault;
    if (isRoleChange(change)) (changes ??= []).push(change);
  }
  return changes === undefined ? null : liftRefusal(access, changes);
}

/** Whether an operation enables or disables authentication. */
const switchesTo = (on: boolean, op: Op): boolean =>
  op.op === 'access' && op.change?.action === 'switch' && op.change.on === on;

/** The keys and ranges of a request that each count as one request against rate quotas. */
function* countedBy(
  request: AccessRequest,
  permissions: Permissions | null,
  databases: number,
): Generator<string | readonly KeyRange[]> {
  if (request.type === 'keys') yield* request.keys;
  else if (request.type === 'redis') yield* countedByRedis(request.request, permissions, databases);
  else if (request.type === 'range') {
    const { range, isPartial = false } = request;
    yield (
      onlyKeyOf(range) ?? (isPartial && permissions !== null ? permissions.partsOf('read', range) : [range])
    );
  } else if (request.type === 'write') {
    let written: ReadonlySet<string> | undefined;
    for (const op of request.ops) {
      if (op.op === 'check') {
        // A condition on a key that the request writes is part of that write. Any other condition is a read.
        written ??= new Set(request.ops.flatMap((op) => (isKeyOp(op) && op.op !== 'check' ? [op.key] : [])));
        if (!written.has(op.key)) yield op.key;
      } else if (isKeyOp(op)) yield op.key;
      else if (op.op === 'redis' && op.request !== null)
        yield* countedByRedis(op.request, permissions, databases);
      else if (op.op === 'transaction' && op.transaction !== null)
        for (const { range } of touchedBy(op.transaction)) yield onlyKeyOf(range) ?? [range];
    }
  }
}

/** `index` is that of the operation of a write that was refused. */
function describe(request: AccessRequest, index = 0): Refused {
  if (request.type === 'redis') return describeRedis(request.request);
  if (request.type === 'write') return request.ops[index] === undefined ? {} : describeOp(request.ops[index]);
  if (request.type === 'admin') return { command: request.action };
  if (request.type === 'any') return { command: request.right, key: request.key };
  if (request.type === 'keys') return { command: 'get', key: request.keys[0] };
  return { command: request.type, key: request.type === 'range' ? request.range.start : undefined };
}

function* countedByRedis(
  request: RedisRequest,
  permissions: Permissions | null,
  databases: number,
): Generator<string | readonly KeyRange[]> {
  for (const { key } of namedKeys(request, databases)) yield key;
  for (const start of scannedPrefixes(request, databases)) {
    const range = rangeOf(start);
    yield permissions?.usablePartsOf(range) ?? [range];
  }
}

const runsScript = (request: AccessRequest): boolean =>
  request.type === 'redis'
    ? usesScripts(request.request)
    : request.type === 'write' &&
      request.ops.some((op) => op.op === 'redis' && op.request !== null && usesScripts(op.request));

const isAccessError = ({ code }: KvraftError): boolean =>
  code === 'PERMISSION_DENIED' || code === 'UNAUTHENTICATED';

const onKey = (right: string, key: string): string => `${right} ${JSON.stringify(key)}`;

function onRange(right: string, range: KeyRange): string {
  const { start, end } = range;
  const first = JSON.stringify(start);
  if (onlyKeyOf(range) !== null) return onKey(right, start);
  if (end === prefixEnd(start))
    return start === '' ? `${right} all keys` : `${right} all keys with the prefix ${first}`;
  return `${right} all keys from ${first} to ${end === null ? 'the last key' : `${JSON.stringify(end)} (exclusive)`}`;
}

/** Completes "is not allowed to". */
const ACTIONS = {
  flush: 'flush all keys',
  transaction: 'access all keys of this request',
  'lease-grant': 'create leases',
  'lease-open': 'create leases',
  'lease-keep-alive': 'renew this lease',
  'lease-revoke': 'revoke this lease',
} as const;

function actionOf(op: OtherOp): string {
  if (op.op !== 'access') return ACTIONS[op.op];
  if (op.change?.action === 'set-settings') return 'change replicated settings';
  if (op.change?.action === 'set-alarm') return 'change alarms';
  return op.change !== null && isQuotaChange(op.change) ? 'change quotas' : 'manage users';
}

const awaitingRestore = (): KvraftError =>
  new KvraftError(
    'RESTORING',
    'all servers have started without data, and wait for a restore: see kvraft status',
    {
      retryable: true,
    },
  );

const ADMINISTRATOR_REQUIRED =
  'only an administrator can enable authentication: provide the name and password of one, or a token';
