import type { Clock } from '../../base/clock.ts';
import type { AccessChange, KeyRange } from '../../kv/access/access-change.ts';
import { rowOf } from '../../kv/operations.ts';
import { isKeyOp, type Op } from '../../kv/ops.ts';
import { onlyKeyOf, touchedBy } from '../../kv/transactions/transaction.ts';
import type { AccessRequest } from '../requests.ts';
import type { Audit } from './audit.ts';

/** The sender of a request. */
export interface Watched {
  /** Empty if the client is not authenticated. */
  readonly user: string;
  readonly peer: { readonly address: string };
}

type Sender = Watched & { readonly protocol: string };

/** Turns requests into entries of the audit log. */
export class Auditor {
  readonly #audit: Audit;
  readonly #clock: Clock;

  constructor(audit: Audit, clock: Clock) {
    this.#audit = audit;
    this.#clock = clock;
  }

  record(sender: Sender, request: AccessRequest, allowed: boolean): void {
    switch (request.type) {
      case 'write':
        for (const op of request.ops) this.#recordOp(sender, op, allowed);
        return;
      case 'keys': {
        const { right = 'read', action = 'get' } = request;
        for (const key of request.keys)
          if (this.#audit.concerns(right, key)) this.#add(sender, action, key, allowed);
        return;
      }
      case 'range': {
        const { range, right = 'read', action = onlyKeyOf(range) === null ? 'range' : 'get' } = request;
        return this.#recordRange(sender, action, right, range, allowed);
      }
      case 'admin':
        return this.#add(sender, request.action, request.target ?? '', allowed);
      case 'any':
        if (!allowed && sender.user !== '') this.#add(sender, request.right ?? 'read', '', false);
    }
  }

  recordFailedLogin({ peer, protocol }: Sender, name: string): void {
    this.#add({ user: '', peer, protocol }, 'login', name, false);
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
      for (const { right, range } of touchedBy(op.transaction))
        this.#recordRange(sender, op.op, right, range, allowed);
    } else if (op.op === 'access' && op.change !== null) {
      const { change } = op;
      const action = change.action === 'switch' ? `users-${change.on ? 'on' : 'off'}` : change.action;
      this.#add(sender, action, targetOf(change), allowed, detailsOf(change));
    } else if ((op.op === 'flush' || op.op === 'lease-revoke') && this.#audit.concerns('write', null)) {
      this.#add(sender, op.op, op.op === 'flush' ? '' : String(op.lease), allowed);
    }
  }

  #recordRange(
    sender: Sender,
    action: string,
    right: 'read' | 'write',
    range: KeyRange,
    allowed: boolean,
  ): void {
    if (this.#audit.concerns(right, onlyKeyOf(range))) this.#add(sender, action, range.start, allowed);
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

/** Targets are bytes, one per character, like keys. */
function targetOf(change: AccessChange): string {
  if ('prefix' in change) return change.prefix;
  const name =
    'user' in change ? change.user : 'role' in change ? change.role : 'token' in change ? change.token : '';
  return Buffer.from(name).toString('latin1');
}

/** What a change grants. Lists its fields one by one, so that the hash of a password or token cannot reach the log. */
function detailsOf(change: AccessChange): object | undefined {
  switch (change.action) {
    case 'set-user': {
      const { roles, password } = change;
      return { roles, password: password === undefined ? undefined : password === null ? 'removed' : 'set' };
    }
    case 'set-role': {
      const { read, write, manage, ranges } = change.grants;
      return {
        ...{ read: read.map(asText), write: write.map(asText), manage: manage.map(asText) },
        ranges: ranges?.map(({ right, start, end }) => ({
          right,
          start: asText(start),
          end: end && asText(end),
        })),
      };
    }
    case 'add-token':
      return { token: change.token, ttlMs: change.ttlMs };
    case 'set-quota':
      return { keys: change.keys, bytes: change.bytes, requests: change.requests };
    default:
      return undefined;
  }
}

const asText = (key: string): string => Buffer.from(key, 'latin1').toString();
