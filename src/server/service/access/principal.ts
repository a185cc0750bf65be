import { DEFAULT_USER } from '../../../api/access-change.ts';
import type { AccessRequest } from '../requests.ts';
import type { Denial, Limit, Refusals, Refused } from '../refusals.ts';
import { KvraftError, ProtectedModeError } from '../../../common/errors.ts';
import { unguarded, type Guard } from '../../../common/guard.ts';
import type { AccessView } from '../../../state/access/access.ts';
import { ALL_PERMISSIONS, NO_PERMISSIONS, type Permissions } from '../../../state/access/permissions.ts';
import type { PermissionLevel } from '../../../api/access-change.ts';
import { SERVER } from '../../../state/commands.ts';
import { migrating } from '../../../state/frozen/refusal.ts';
import type { Credential, LegacyClients } from './legacy-clients.ts';
import { tokenOf, type Login } from './login.ts';
import { isOfPassword } from './login-tokens.ts';
import { UNKNOWN_PEER, type Peer } from './peer.ts';
import type { TokenUses } from './token-uses.ts';
import { passesProtectedMode, type ProtectedMode } from './protected-mode.ts';

/** The services that a principal needs from the server. */
export interface PrincipalHost {
  readonly refusals: Pick<Refusals, 'record' | 'recordDenial'>;
  readonly access: AccessView;
  /** The replicated settings. The object is replaced when one of them changes. */
  readonly settings: object;
  readonly legacy: LegacyClients;
  readonly tokenUses: Pick<TokenUses, 'period' | 'note'>;
  /** True while the server refuses clients, because it waits for authentication to be enabled. */
  readonly isClosed: boolean;
  /** The reason for `isClosed`, or empty. */
  readonly whyClosed: string;
  /** True while it is closed for a migration. A client should then retry, and not doubt its credentials. */
  readonly areUsersUnknown: boolean;
  /** Null if it is off. */
  readonly protectedMode: ProtectedMode | null;
  /** Returns the login for the name in a certificate, or null if there is no such user. */
  byCertificate(name: string): Login | null;
  /** True if the login's credential is still valid. */
  isValid(login: Login): boolean;
  /** Counts an anonymous client that connected while authentication was disabled. */
  countUnknown(peer: Peer): void;
}

/** The identity and permissions of the client of a connection. */
export class Principal {
  readonly peer: Peer;
  readonly guard: Guard;
  readonly protocol: string;
  /** The session that the client used last, or 0. */
  session = 0;
  /** The name that the client has given itself (`common/client-name.ts`), or empty. */
  clientName = '';
  readonly #host: PrincipalHost;
  #login: Login | null = null;
  /**
   * True until the client presents credentials. Its certificate, if any, applies as soon as a user of that name exists.
   */
  #goesByCertificate = true;
  /** The permissions as of `#seenVersion` of the users and roles, or null if the client is not authenticated. */
  #permissions: Permissions | null = null;
  #seenVersion = -1;
  #seenSettings: object | null = null;
  #seenPeriod = -1;
  #isCounted = false;
  #hasRequested = false;
  /** Whether protected mode has no objection to the connection, regardless of its user. */
  #isTrusted: boolean;

  constructor(host: PrincipalHost, peer = UNKNOWN_PEER, protocol = 'rpc') {
    this.#host = host;
    this.peer = peer;
    this.guard = peer.guard ?? unguarded;
    this.protocol = protocol;
    this.#isTrusted = passesProtectedMode(host.protectedMode, peer);
  }

  /** Records that the client has the cluster secret. That counts only while authentication is disabled. */
  trustWithSecret(): void {
    this.#isTrusted = true;
  }

  /** Whether protected mode refuses this client. It admits an administrator, who has to log in to enable authentication. */
  get isShutOut(): boolean {
    if (this.#isTrusted || this.#host.access.isOn || this.#host.isClosed) return false;
    return this.#current()?.mayAll('manage') !== true;
  }

  /** The error for a client that is not authenticated. */
  get refusal(): KvraftError {
    const { areUsersUnknown, whyClosed, access } = this.#host;
    if (areUsersUnknown) return migrating();
    if (whyClosed !== '' && !access.isOn) return unauthenticated(`authentication required: ${whyClosed}`);
    const mode = this.isShutOut ? this.#host.protectedMode : null;
    if (mode !== null) return new ProtectedModeError(mode.refusal);
    return this.peer.redisRules?.protectedModeRefusal(this.peer.address) ?? authenticationRequired();
  }

  /** Counts and logs a request of this client that exceeds a limit. */
  refused(limit: Limit, request?: Refused): void {
    this.#host.refusals.record(limit, this, request);
  }

  /** Counts a request that this client is not allowed to make. */
  wasDenied(reason: Denial, request: Refused): void {
    this.#host.refusals.recordDenial(reason, this, request);
  }

  /** Empty if the client is not authenticated. */
  get user(): string {
    return this.#current() === null ? '' : (this.#login?.user ?? '');
  }

  /** Null unless the principal is authenticated by a credential that is still valid. */
  get login(): Login | null {
    return this.#current() === null ? null : this.#login;
  }

  get userId(): number {
    if (this.#current() === null) return 0;
    // Sessions have no owner until the users or roles have first changed.
    return this.#login?.id ?? (this.#host.access.version === 0 ? 0 : SERVER);
  }

  /** Sets the login. Null makes the principal anonymous again. */
  enter(login: Login | null): void {
    this.#login = login;
    this.#goesByCertificate = false;
    this.#hasRequested = false;
    this.#seenVersion = -1;
  }

  /**
   * If the client presented a token that it got for a password, returns a principal that is logged in with that password,
   * and so outlasts the token. Otherwise returns this principal.
   */
  beyondLoginToken(): Principal {
    const { login } = this;
    if (login === null || login.by === 'certificate' || !('token' in login.by)) return this;
    const user = this.#host.access.users.get(login.user);
    if (!user?.password || !isOfPassword(user, login.by.token)) return this;
    const principal = new Principal(this.#host, this.peer, this.protocol);
    principal.clientName = this.clientName;
    principal.enter({ ...login, by: { password: user.password } });
    return principal;
  }

  /** True if the client has presented neither credentials nor a certificate. */
  get isSilent(): boolean {
    return this.#goesByCertificate && this.peer.certificate === null;
  }

  /** Records that the client presented a known user name while authentication was disabled. */
  hasName(): void {
    this.#isCounted = true;
  }

  /** The permissions to enforce, or null if authentication is disabled and everything is allowed. */
  get enforcedPermissions(): Permissions | null {
    if (this.#host.access.isOn) return this.#current() ?? NO_PERMISSIONS;
    return this.isShutOut ? NO_PERMISSIONS : null;
  }

  /** The permissions of the authenticated user, even while authentication is disabled; null if there is no such user. */
  get permissions(): Permissions | null {
    return this.#current();
  }

  /** Whether the client is authenticated, or does not have to be. On a closed server, only its owner is. */
  get isAuthenticated(): boolean {
    if (this.#host.access.isOn) return this.#current() !== null;
    return this.#host.isClosed ? this.peer.isOwner === true : !this.isShutOut;
  }

  /** See `RedisRules.refusalOf`. Null at other ports. */
  redisRefusal(request: AccessRequest): KvraftError | null {
    return this.#login && (this.peer.redisRules?.refusalOf(this.#login, request) ?? null);
  }

  /** For filtering the results of an admitted request. The policy decides whether to admit one. */
  can(right: PermissionLevel, key: string): boolean {
    return this.enforcedPermissions?.may(right, key) !== false;
  }

  /** Counts the client, once, among those that enabling authentication would lock out. */
  count(): void {
    if (this.#isCounted) return;
    this.#isCounted = true;
    if (this.#current() === null) this.#host.countUnknown(this.peer);
  }

  /**
   * The permissions as of the last applied entry, or null if the client is not authenticated or its login was revoked.
   */
  #current(): Permissions | null {
    const { access, settings, tokenUses } = this.#host;
    if (this.#seenVersion !== access.version || this.#seenSettings !== settings) {
      this.#seenVersion = access.version;
      this.#seenSettings = settings;
      if (this.#goesByCertificate) this.#login = this.#impliedLogin();
      this.#permissions = this.#permissionsNow();
    }
    if (this.#seenPeriod !== tokenUses.period) {
      this.#seenPeriod = tokenUses.period;
      const token = this.#permissions === null ? null : tokenOf(this.#login);
      if (token !== null) tokenUses.note(token);
    }
    return this.#permissions;
  }

  /** The login of a client that has presented no credentials. */
  #impliedLogin(): Login | null {
    const { certificate, redisRules } = this.peer;
    const named = certificate === null ? null : this.#host.byCertificate(certificate);
    const isOpen = redisRules?.isDefaultOpen ?? this.#host.legacy.admitsAnonymous(this);
    return named ?? (isOpen ? this.#host.byCertificate(DEFAULT_USER) : null);
  }

  /** False if the client would be a legacy client with this login, and the cluster does not admit that here. */
  isAdmittedAs(login: Login): boolean {
    const { legacy } = this.#host;
    return legacy.admitsConnection(this) && legacy.admitsUser(this, login.user, this.#credentialOf(login));
  }

  /** Call this for each admitted request. Until its first, a client that has not logged in may still be about to. */
  noteRequest(): void {
    if (this.#hasRequested) return;
    this.#hasRequested = true;
    this.noteIfLegacy();
  }

  /** Lists the client again if it is a legacy client, because it can stay connected for longer than it stays listed. */
  noteIfLegacy(): void {
    const { login } = this;
    if (login === null) return;
    const credential = this.#credentialOf(login);
    this.#host.legacy.admitsConnection(this, login.user);
    if (this.#hasRequested || credential !== 'none') this.#host.legacy.noteUser(this, login.user, credential);
  }

  #credentialOf({ user, by }: Login): Credential {
    if (by === 'certificate') return this.peer.certificate === user ? 'other' : 'none';
    const input = 'token' in by ? undefined : by.password.input;
    return input === undefined ? 'other' : input === 'none' ? 'none' : 'redis-password';
  }

  #permissionsNow(): Permissions | null {
    const login = this.#login;
    // An owner that has presented credentials does not get all permissions back when a login fails.
    if (login === null) return this.peer.isOwner === true && this.#goesByCertificate ? ALL_PERMISSIONS : null;
    if (!this.#host.isValid(login) || !this.isAdmittedAs(login)) return null;
    const { redisRules } = this.peer;
    if (redisRules === undefined) return this.#host.access.permissionsOf(login.user);
    return redisRules.protectedModeRefusal(this.peer.address) === null
      ? redisRules.permissionsOf(login)
      : null;
  }
}

export const unauthenticated = (message: string): KvraftError => new KvraftError('UNAUTHENTICATED', message);

const authenticationRequired = (): KvraftError =>
  unauthenticated('authentication required: provide a user name and password, or a token');

export const denied = (user: string, action: string, index?: number): KvraftError =>
  new KvraftError('PERMISSION_DENIED', `user ${JSON.stringify(user)} is not allowed to ${action}`, {
    ...(index !== undefined && { index }),
  });
