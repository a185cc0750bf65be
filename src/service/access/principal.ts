import { KvraftError } from '../../base/errors.ts';
import { unguarded, type Guard } from '../../base/guard.ts';
import type { PasswordHash } from '../../base/password-hash.ts';
import type { AccessView } from '../../kv/access/access.ts';
import {
  ALL_PERMISSIONS,
  NO_PERMISSIONS,
  type Right,
  type Permissions,
} from '../../kv/access/permissions.ts';
import { SERVER } from '../../kv/commands.ts';
import { UNKNOWN_PEER, type Peer } from './peer.ts';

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
  /** The name in a certificate is a user; null: there is none. */
  byCertificate(name: string): Login | null;
  /** Whether somebody may still go by this. */
  isValid(login: Login): boolean;
  /** Somebody came without a name while nobody was asked for it. */
  countUnknown(peer: Peer): void;
}

/** Who is at the other end of a connection, and what he may do. */
export class Principal {
  readonly peer: Peer;
  readonly guard: Guard;
  readonly protocol: string;
  /** That he used last; 0: none. */
  session = 0;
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

  /** The permissions of the authenticated user, even while authentication is disabled; null if there is no such user. */
  get permissions(): Permissions | null {
    return this.#current();
  }

  /** Whether the client is authenticated, or does not have to be. */
  get isAuthenticated(): boolean {
    return !this.#host.access.isOn || this.#current() !== null;
  }

  /** For filtering the results of an admitted request. The policy decides whether to admit one. */
  can(right: Right, key: string): boolean {
    return this.rights?.may(right, key) !== false;
  }

  get isCounted(): boolean {
    return this.#isCounted;
  }

  /** Counts the client, once, among those that enabling authentication would lock out. */
  count(): void {
    if (this.#isCounted) return;
    this.#isCounted = true;
    if (this.#current() === null) this.#host.countUnknown(this.peer);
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

export const unauthenticated = (message: string): KvraftError => new KvraftError('UNAUTHENTICATED', message);

export const authenticationRequired = (): KvraftError =>
  unauthenticated('this cluster asks everybody who he is: give a user and a password, or a token');

export const denied = (user: string, action: string, index?: number): KvraftError =>
  new KvraftError('PERMISSION_DENIED', `user ${JSON.stringify(user)} may not ${action}`, {
    ...(index !== undefined && { index }),
  });
