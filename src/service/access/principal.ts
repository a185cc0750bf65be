import type { KvraftError } from '../../base/errors.ts';
import { unguarded, type Guard } from '../../base/guard.ts';
import type { PasswordHash } from '../../base/password-hash.ts';
import { isQuotaChange, type KeyRange } from '../../kv/access/access-change.ts';
import type { AccessView } from '../../kv/access/access.ts';
import {
  ALL_PERMISSIONS,
  NO_PERMISSIONS,
  type Right,
  type Permissions,
} from '../../kv/access/permissions.ts';
import { rowOf } from '../../kv/operations.ts';
import { SERVER } from '../../kv/commands.ts';
import type { OpResult } from '../../kv/replies.ts';
import { isKeyOp, type Op, type StateOp } from '../../kv/ops.ts';
import { touchedBy } from '../../kv/transactions/transaction.ts';
import { UNKNOWN_PEER, type Peer } from './peer.ts';
import { denied, unauthenticated, type Caller } from './caller.ts';
import type { LeaseHolders } from './lease-holders.ts';
import type { Watched, Auditor } from './auditor.ts';

/** Somebody who has shown who he is, and by what: it holds as long as that does. */
export interface Login {
  readonly user: string;
  readonly id: number;
  readonly by:
    { readonly password: PasswordHash } | { readonly token: string; readonly hash: string } | 'certificate';
}

/** What a visitor asks of the server. */
export interface PrincipalHost {
  readonly access: AccessView;
  /** Whether nobody is asked who he is, and no requests are counted. */
  readonly isOpen: boolean;
  /** The name in a certificate is a user; null: there is none. */
  byCertificate(name: string): Login | null;
  /** Whether somebody may still go by this. */
  isValid(login: Login): boolean;
  /** 0: it is nobody's, or has ended. */
  ownerOfLease(lease: number): number;
  /** As a `Caller` is asked. */
  rateRefusal(keys: Iterable<string>): KvraftError | null;
  /** Null where no audit log is kept. */
  auditorOf(principal: Watched, protocol: string): Auditor | null;
  readonly leaseHolders: Pick<LeaseHolders, 'saw'>;
  /** Somebody came without a name while nobody was asked for it. */
  countUnknown(peer: Peer): void;
}

/** Who is at the other end of a connection, and what he may do. */
export class Principal implements Caller {
  readonly peer: Peer;
  readonly guard: Guard;
  readonly protocol: string;
  /** That he used last; 0: none. */
  session = 0;
  readonly auditor: Auditor | null;
  readonly #host: PrincipalHost;
  #login: Login | null = null;
  /** He has shown nothing but his certificate, if he has one: it counts as soon as there is a user of its name. */
  #goesByCertificate = true;
  /** What he may do as of this version of users and roles; null: he has to say who he is. */
  #rights: Permissions | null = null;
  #seenVersion = -1;
  #isCounted = false;

  constructor(host: PrincipalHost, peer = UNKNOWN_PEER, protocol = 'rpc') {
    this.#host = host;
    this.peer = peer;
    this.guard = peer.guard ?? unguarded;
    this.protocol = protocol;
    this.auditor = host.auditorOf(this, protocol);
  }

  /** Empty as long as nobody knows him. */
  get user(): string {
    return this.#current() === null ? '' : (this.#login?.user ?? '');
  }

  /** Null unless the principal is authenticated by a credential that is still valid. */
  get login(): Login | null {
    return this.#current() === null ? null : this.#login;
  }

  get userId(): number {
    if (this.#current() === null) return 0;
    // Servers of the first release know no owners of sessions, and there are no users as long as one of them runs.
    return this.#login?.id ?? (this.#host.access.version === 0 ? 0 : SERVER);
  }

  get isFree(): boolean {
    return this.#isCounted && this.auditor === null && this.#host.isOpen;
  }

  sawDone(ops: readonly Op[], results: readonly OpResult[]): void {
    if (!ops.every(isKeyOp)) this.#host.leaseHolders.saw(ops, results, this);
  }

  /** Somebody has shown who he is; null: he wants to be nobody again. */
  enter(login: Login | null): void {
    this.#login = login;
    this.#goesByCertificate = false;
    this.#seenVersion = -1;
  }

  /** He has shown nothing that could say who he is. */
  get isSilent(): boolean {
    return this.#goesByCertificate && this.peer.certificate === null;
  }

  /** He has shown a name while nobody was asked for it. */
  hasName(): void {
    this.#isCounted = true;
  }

  /** What he may do; null: everything, as nobody is asked who he is. */
  get rights(): Permissions | null {
    return this.#host.access.isOn ? (this.#current() ?? NO_PERMISSIONS) : null;
  }

  refusal(right: Right, key: string): KvraftError | null {
    if (!this.#host.access.isOn) return this.#pass();
    const rights = this.#current();
    if (rights === null) return whoAreYou();
    return rights.may(right, key) ? null : denied(this.user, `${right} ${JSON.stringify(key)}`);
  }

  /** Why he may not do this to all keys that can be in the range; null: he may. */
  refusalOfRange(right: Right, range: KeyRange): KvraftError | null {
    if (!this.#host.access.isOn) return this.#pass();
    const rights = this.#current();
    if (rights === null) return whoAreYou();
    if (rights.mayRange(right, range.start, range.end)) return null;
    return denied(this.user, `${right} all keys from ${JSON.stringify(range.start)} on`);
  }

  refusalOfAny(right?: Right): KvraftError | null {
    if (!this.#host.access.isOn) return this.#pass();
    const rights = this.#current();
    if (rights === null) return whoAreYou();
    return right === undefined || rights.mayAny(right) ? null : denied(this.user, right);
  }

  refusalOf(ops: readonly Op[]): KvraftError | null {
    if (!this.#host.access.isOn) return this.#refusalBefore(ops);
    const rights = this.#current();
    if (rights === null) return whoAreYou();
    for (const [index, op] of ops.entries()) {
      if (!isKeyOp(op)) {
        if (!this.#mayDo(op, rights)) return denied(this.user, actionOf(op), index);
      } else if (!rights.may(rowOf(op).right, op.key)) {
        return denied(this.user, `${rowOf(op).right} ${JSON.stringify(op.key)}`, index);
      }
    }
    return null;
  }

  rateRefusal(keys: Iterable<string>): KvraftError | null {
    return this.#host.rateRefusal(keys);
  }

  #mayDo(op: StateOp, rights: Permissions): boolean {
    if (rights.mayAll('manage')) return true;
    switch (op.op) {
      case 'flush':
        return false;
      case 'lease-grant':
      case 'lease-open':
        return rights.mayAny('write');
      case 'transaction': {
        const { transaction } = op;
        if (transaction === null) return true;
        return [...touchedBy(transaction)].every(({ right, range: { start, end } }) =>
          rights.mayRange(right, start, end),
        );
      }
      case 'lease-keep-alive':
      case 'lease-revoke': {
        const owner = this.#host.ownerOfLease(op.lease);
        return rights.mayAny('write') && (owner === 0 || owner === this.userId);
      }
      case 'access': {
        // Everybody may give himself another password.
        const { change } = op;
        return change?.action === 'set-user' && change.user === this.user && change.roles === undefined;
      }
    }
  }

  /** Users are made before everybody is asked who he is. Who switches that on must be one who may switch it off. */
  #refusalBefore(ops: readonly Op[]): KvraftError | null {
    this.#pass();
    for (const op of ops) {
      if (op.op !== 'access') continue;
      const { change } = op;
      if (change?.action !== 'switch' || !change.on) continue;
      const rights = this.#current();
      if (rights === null) return unauthenticated(WHO_SWITCHES);
      if (!rights.mayAll('manage')) return denied(this.user, 'manage users');
    }
    return null;
  }

  /** Nobody is asked who he is. It is told who will have to say so. */
  #pass(): null {
    if (this.#isCounted) return null;
    this.#isCounted = true;
    if (this.#current() === null) this.#host.countUnknown(this.peer);
    return null;
  }

  /** As of the last applied entry; null: nobody knows him, or not any more. */
  #current(): Permissions | null {
    const { access } = this.#host;
    if (this.#seenVersion !== access.version) {
      this.#seenVersion = access.version;
      const { certificate } = this.peer;
      if (this.#goesByCertificate && certificate !== null)
        this.#login = this.#host.byCertificate(certificate);
      this.#rights = this.#rightsNow();
    }
    return this.#rights;
  }

  #rightsNow(): Permissions | null {
    const login = this.#login;
    if (login === null) return this.peer.isOwner === true ? ALL_PERMISSIONS : null;
    return this.#host.isValid(login) ? this.#host.access.permissionsOf(login.user) : null;
  }
}

const WHO_SWITCHES =
  'only an administrator can switch users on: give the name and the password of one, or a token';

function actionOf(op: StateOp): string {
  if (op.op !== 'access') return op.op.replaceAll('-', ' ');
  const { change } = op;
  return change !== null && isQuotaChange(change) ? 'change quotas' : 'manage users';
}

const whoAreYou = (): KvraftError =>
  unauthenticated('this cluster asks everybody who he is: give a user and a password, or a token');
