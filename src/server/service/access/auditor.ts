import { decodeUtf8, encodeUtf8 } from '../../../base/byte-strings.ts';
import type { Clock } from '../../../base/clock.ts';
import { hashesOf, type PasswordHash } from '../../../common/password-hash.ts';
import type { AccessChange, KeyRange } from '../../../api/access-change.ts';
import { rowOf } from '../../../api/operations.ts';
import { isKeyOp, type Op } from '../../../api/ops.ts';
import type { KeyAccess, RedisRequest } from '../../../api/redis/request.ts';
import { namedKeys, rowOf as redisRowOf, type NamedKey } from '../../../state/redis/table.ts';
import { oneKey, onlyKeyOf, type TransactionRequest } from '../../../api/transaction.ts';
import type { AccessRequest } from '../requests.ts';
import type { Audit } from './audit.ts';

/** The sender of a request. */
interface Sender {
  /** Empty if the client is not authenticated. */
  readonly user: string;
  readonly peer: { readonly address: string };
  readonly protocol: string;
}

/** Turns requests into entries of the audit log. */
export class Auditor {
  readonly #audit: Audit;
  readonly #clock: Clock;
  readonly #databases: () => number;

  /** `databases` returns the number of Redis databases. */
  constructor(audit: Audit, clock: Clock, databases: () => number) {
    this.#databases = databases;
    this.#audit = audit;
    this.#clock = clock;
  }

  record(sender: Sender, request: AccessRequest, allowed: boolean): void {
    switch (request.type) {
      case 'write':
        return this.#recordOps(sender, request.ops, allowed);
      case 'keys': {
        const { right = 'read', action = 'get' } = request;
        for (const key of request.keys)
          if (this.#audit.concerns(right, key)) this.#add(sender, action, key, allowed);
        return;
      }
      case 'range': {
        const { range, right = 'read', action = onlyKeyOf(range) === null ? 'range' : 'get' } = request;
        if (this.#audit.concerns(right, onlyKeyOf(range))) this.#add(sender, action, range.start, allowed);
        return;
      }
      case 'redis':
        return this.#recordRedis(sender, request.request, allowed);
      case 'admin':
        return this.#add(sender, request.action, request.target ?? '', allowed);
      case 'any':
        if (!allowed && sender.user !== '')
          this.#add(sender, request.right ?? 'read', request.key ?? '', false);
    }
  }

  /** Records the keys that a Redis request used without naming them, as scripts and scans do. Each key gets one entry. */
  recordAccesses(sender: Sender, request: RedisRequest, accesses: readonly KeyAccess[]): void {
    const recorded = new Map<string, string>();
    for (const { key, right } of namedKeys(request, this.#databases()))
      if (recorded.get(key) !== 'write') recorded.set(key, right);
    const action = request.watched === undefined ? (request.commands[0]?.[0] ?? '').toLowerCase() : 'exec';
    const writesFirst = ['write', 'read'].flatMap((wanted) =>
      accesses.filter(({ right }) => right === wanted),
    );
    for (const command of new Set(accesses.flatMap(({ deniedCommand }) => deniedCommand ?? [])))
      this.recordDeniedCommand(sender, command);
    for (const access of writesFirst) {
      const { key, right, isAllowed, deniedCommand } = access;
      if (deniedCommand !== undefined) continue;
      if (isAllowed && (recorded.get(key) === 'write' || recorded.get(key) === right)) continue;
      if (isAllowed) recorded.set(key, right);
      if (this.#concerns(access)) this.#add(sender, action, key, isAllowed, { right });
    }
  }

  /** Records a Redis command that a role denies, whether or not it names an audited key. */
  recordDeniedCommand(sender: Sender, command: string): void {
    this.#add(sender, command, '', false, { denied: 'command' });
  }

  /** `token` is the id of the token that was presented instead of a name and password, or null if it is malformed. */
  recordFailedLogin({ peer, protocol }: Sender, name: string, token?: string | null): void {
    const details = token === undefined ? undefined : { token };
    this.#add({ user: '', peer, protocol }, 'login', encodeUtf8(name), false, details);
  }

  #recordOps(sender: Sender, ops: readonly Op[], allowed: boolean): void {
    let written: ReadonlySet<string> | undefined;
    for (const op of ops) {
      if (op.op === 'check' && this.#audit.concerns('write', op.key)) {
        // A condition on a key that the request writes is part of that write.
        written ??= new Set(ops.flatMap((op) => (isKeyOp(op) && op.op !== 'check' ? [op.key] : [])));
        if (written.has(op.key)) continue;
      }
      this.#recordOp(sender, op, allowed);
    }
  }

  #recordOp(sender: Sender, op: Op, allowed: boolean): void {
    if (isKeyOp(op)) {
      const { right, readsBack } = rowOf(op);
      const isRead = right === 'read' || readsBack !== 'nothing' || op.op === 'increment';
      const isAudited =
        (right !== 'read' && this.#audit.concerns('write', op.key)) ||
        (isRead && this.#audit.concerns('read', op.key));
      if (isAudited) this.#add(sender, op.op, op.key, allowed);
    } else if (op.op === 'transaction' && op.transaction !== null) {
      for (const { range, ...part } of partsOf(op.transaction)) {
        const key = onlyKeyOf(range);
        const isWrite = part.operation === 'put' || part.operation === 'delete';
        const isAudited =
          (isWrite && this.#audit.concerns('write', key)) ||
          ((!isWrite || part.previous === true) && this.#audit.concerns('read', key));
        const end = key === null ? range.end && decodeUtf8(range.end) : undefined;
        if (isAudited) this.#add(sender, op.op, range.start, allowed, { ...part, end });
      }
    } else if (op.op === 'redis' && op.request !== null) {
      this.#recordRedis(sender, op.request, allowed);
    } else if (op.op === 'access' && op.change !== null) {
      const { change } = op;
      const action = change.action === 'switch' ? `users-${change.on ? 'on' : 'off'}` : change.action;
      this.#add(sender, action, targetOf(change), allowed, withConsent(change, detailsOf(change)));
    } else if ((op.op === 'flush' || op.op === 'lease-revoke') && this.#audit.concerns('write', null)) {
      this.#add(sender, op.op, op.op === 'flush' ? '' : String(op.lease), allowed);
    }
  }

  #recordRedis(sender: Sender, request: RedisRequest, allowed: boolean): void {
    for (const named of namedKeys(request, this.#databases()))
      if (this.#concerns(named)) this.#add(sender, named.command.name, named.key, allowed);
    // The code of a library can write any key for its callers.
    for (const row of this.#audit.concerns('write', null) ? request.commands.map(redisRowOf) : [])
      if (row?.flags.has('libraries') === true) this.#add(sender, row.name, '', allowed);
  }

  #concerns({
    right,
    key,
    isPrefix,
  }: Pick<NamedKey, 'right' | 'key'> & { readonly isPrefix?: boolean }): boolean {
    const subject = isPrefix === true ? null : key;
    return this.#audit.concerns(right, subject) || this.#audit.concerns('read', subject);
  }

  #add(
    { user, peer, protocol }: Sender,
    action: string,
    target: string,
    allowed: boolean,
    details?: object,
  ): void {
    const entry = { atMs: this.#clock.wallMs(), user, from: peer.address, protocol, action, target, allowed };
    this.#audit.record(details === undefined ? entry : { ...entry, details });
  }
}

/** A condition or step of a transaction, in the terms of etcd. */
interface Part {
  readonly operation: 'compare' | 'get' | 'put' | 'delete';
  readonly range: KeyRange;
  /** The branches that lead to the part, such as `success/failure`. Absent if no condition decides whether it runs. */
  readonly branch: string | undefined;
  /** Set for a write that returns the previous values. */
  readonly previous?: true | undefined;
}

function* partsOf({ conditions, ifHeld, otherwise }: TransactionRequest, outer?: string): Generator<Part> {
  for (const { range } of conditions) yield { operation: 'compare', range, branch: outer };
  for (const [name, steps] of [
    ['success', ifHeld],
    ['failure', otherwise],
  ] as const) {
    const isCertain = conditions.length === 0 && name === 'success';
    const branch = isCertain ? outer : outer === undefined ? name : `${outer}/${name}`;
    for (const step of steps) {
      if (step.step === 'transaction') yield* partsOf(step.transaction, branch);
      else if (step.step === 'get') yield { operation: 'get', range: step.selection.range, branch };
      else {
        const range = step.step === 'put' ? oneKey(step.key) : step.range;
        yield { operation: step.step, range, branch, previous: step.withPrevious || undefined };
      }
    }
  }
}

/** Targets are bytes, one per character, like keys. */
function targetOf(change: AccessChange): string {
  if ('prefix' in change) return change.prefix;
  const name =
    'user' in change ? change.user : 'role' in change ? change.role : 'token' in change ? change.token : '';
  return encodeUtf8(name);
}

const describePassword = (password: PasswordHash | null): string =>
  password?.input === 'none' ? 'any' : hashesOf(password).length === 0 ? 'removed' : 'set';

const withConsent = (change: AccessChange, details: object | undefined): object | undefined =>
  'liftRestrictions' in change ? { ...details, liftRestrictions: true } : details;

/** What a change grants. Lists its fields one by one, so that the hash of a password or token cannot reach the log. */
function detailsOf(change: AccessChange): object | undefined {
  switch (change.action) {
    case 'set-user': {
      const { roles, password, isOff, rules } = change;
      return {
        roles,
        password: password === undefined ? undefined : describePassword(password),
        isOff,
        rules: rules?.map(decodeUtf8),
      };
    }
    case 'set-role': {
      const { read, write, manage, ranges, backup, deny, allow, rename, rules } = change.grants;
      return {
        ...{ read: read.map(decodeUtf8), write: write.map(decodeUtf8), manage: manage.map(decodeUtf8) },
        ranges: ranges?.map(({ right, start, end }) => ({
          right,
          start: decodeUtf8(start),
          end: end && decodeUtf8(end),
        })),
        backup,
        deny,
        allow,
        renamed: rename?.map(([command]) => command),
        rules: rules?.map(decodeUtf8),
      };
    }
    case 'add-token':
      return { token: change.token, ttlMs: change.ttlMs, label: change.label };
    case 'set-alarm':
      return { type: change.type, member: change.member, on: change.on };
    case 'set-settings':
      return change.settings;
    case 'set-quota':
      return {
        keys: change.keys,
        bytes: change.bytes,
        requests: change.requests,
        evict: change.evict,
        history: change.history,
      };
    default:
      return undefined;
  }
}
