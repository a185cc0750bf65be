import { DEFAULT_USER } from '../../../api/access-change.ts';
import { silentLogger, type Logger } from '../../../base/logger.ts';
import { Refusals } from '../refusals.ts';
import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import {
  identityOf,
  isRedisPassword,
  type PasswordHash,
  type PasswordHasher,
} from '../../../common/password-hash.ts';
import { isSecretOf, parseToken, withoutSecret } from '../../../common/token.ts';
import type { AccessView } from '../../../state/access/access.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import type { QuotaView } from '../../../state/keys/quotas.ts';
import type { ReadOutcome } from '../../../replication/replica/replicator.ts';
import type { Peer } from './peer.ts';
import type { Audit } from './audit.ts';
import { LeaseHolders } from './lease-holders.ts';
import { LegacyClients, type LegacySetup } from './legacy-clients.ts';
import { isOrphan } from './login-tokens.ts';
import { PasswordVerifier } from './password-verifier.ts';
import type { Credentials } from '../../../api/wire/credentials.ts';
import { tokenOf, type Login } from './login.ts';
import { Principal, unauthenticated, type PrincipalHost } from './principal.ts';
import { MIGRATING } from '../../../state/frozen/refusal.ts';
import { Auditor } from './auditor.ts';
import type { TokenUses } from './token-uses.ts';
import type { ProtectedMode } from './protected-mode.ts';

export interface GateSetup extends Pick<
  LegacySetup,
  'legacyScope' | 'keepsAuthentication' | 'protectedMode'
> {
  /** Receives the refusals for a limit. Default: none. */
  readonly logger?: Logger;
  readonly machine: Pick<KvStateMachine, 'access' | 'lease' | 'quotas' | 'settings' | 'chosenSettings'>;
  readonly clock: Clock;
  readBarrier(deadlineMs: number, done: (outcome: ReadOutcome) => void): void;
  /** Absent if there is no audit log. */
  readonly audit?: Audit | null;
  readonly passwords: PasswordHasher;
  readonly tokenUses: TokenUses;
  /** Returns a reason to refuse all clients while authentication is disabled, or an empty string. */
  readonly whyClosed?: ((protocol?: string) => string) | undefined;
  /** The only protocol whose clients can log in with a password. Default: all. */
  readonly passwordProtocol?: string | undefined;
}

/** The number of addresses for which anonymous connections are counted. */
const UNKNOWN_MAX = 1_000;

/** The other protocols offer more than Redis's rules describe, such as deleted values. */
const REDIS_PASSWORD_ELSEWHERE =
  'a password from redis.conf or ACL SETUSER works only on a Redis port: use a token from kvraft token create';

/** The protocols over which commands send the token of the cluster secret. The others expect a user after a login. */
const SECRET_PROTOCOLS: ReadonlySet<string> = new Set(['rpc', 'etcd']);

/** Authenticates the clients of a server. All listeners share one gate. */
export class Gate implements PrincipalHost {
  readonly refusals: Refusals;
  readonly #setup: GateSetup;
  readonly #verifier: PasswordVerifier;
  /** Null without an audit log. */
  readonly auditor: Auditor | null;
  readonly leaseHolders: LeaseHolders;
  readonly tokenUses: TokenUses;
  readonly legacy: LegacyClients;
  readonly protectedMode: ProtectedMode | null;
  /** The number of anonymous connections made while authentication was disabled, by address. */
  readonly #unknown = new Map<string, number>();

  constructor(setup: GateSetup) {
    this.refusals = new Refusals(setup.clock, setup.logger ?? silentLogger);
    this.#setup = setup;
    this.tokenUses = setup.tokenUses;
    this.protectedMode = setup.protectedMode ?? null;
    this.legacy = new LegacyClients(setup);
    this.#verifier = new PasswordVerifier(setup.clock, setup.passwords);
    this.auditor = setup.audit
      ? new Auditor(setup.audit, setup.clock, () => setup.machine.settings.redisDatabases)
      : null;
    this.leaseHolders = new LeaseHolders(setup.clock, (lease) => setup.machine.lease(lease) !== undefined);
  }

  get access(): AccessView {
    return this.#setup.machine.access;
  }

  get settings(): object {
    return this.#setup.machine.settings;
  }

  get whyClosed(): string {
    return this.#setup.whyClosed?.() ?? '';
  }

  get isClosed(): boolean {
    return this.whyClosed !== '';
  }

  /** True during a migration, when an empty `access` does not mean that there are no users. */
  get areUsersUnknown(): boolean {
    return this.whyClosed === MIGRATING;
  }

  get quotas(): QuotaView {
    return this.#setup.machine.quotas;
  }

  /** Creates an unauthenticated principal for a connection. */
  principal(peer?: Peer, protocol?: string): Principal {
    return new Principal(this, peer, protocol);
  }

  /** The number of anonymous connections since this server started, by address. */
  get unknown(): ReadonlyMap<string, number> {
    return this.#unknown;
  }

  countUnknown({ address }: Peer): void {
    if (this.#unknown.size >= UNKNOWN_MAX && !this.#unknown.has(address)) return;
    this.#unknown.set(address, (this.#unknown.get(address) ?? 0) + 1);
  }

  /**
   * Whether credentials have no effect: while authentication is disabled, and afterwards for a legacy client that keeps sending those
   * of no user, such as the ones for a proxy. Null stands for credentials in an unknown form.
   */
  ignores(principal: Principal, credentials: Credentials | null): boolean {
    if (!this.access.isOn) return true;
    if (!this.legacy.admitsAnonymous(principal)) return false;
    if (credentials === null) return true;
    if ('token' in credentials) return parseToken(credentials.token) === null;
    return credentials.user === DEFAULT_USER || !this.access.users.has(credentials.user);
  }

  /**
   * Notes the credentials that a client presents while authentication is disabled. They grant nothing:
   * they only keep the client from being counted as anonymous, and a valid token from looking unused.
   */
  greet(principal: Principal, credentials: Credentials): void {
    const name = 'token' in credentials ? this.#ownerOf(credentials.token) : credentials.user;
    if (name !== undefined && this.access.users.has(name)) principal.hasName();
    const text = 'token' in credentials ? credentials.token : credentials.password;
    const id = parseToken(text)?.id;
    if (id !== undefined && this.tokenUses.isDue(id) && this.#byToken(text) !== null) this.tokenUses.note(id);
  }

  /**
   * Authenticates a principal. Calls back asynchronously, with an error on failure. Before rejecting
   * credentials, it uses a read barrier to make sure that this server is not merely lagging. With `isStale`,
   * the local state decides.
   */
  enter(
    principal: Principal,
    credentials: Credentials,
    deadlineMs: number,
    callback: (refusal: KvraftError | null) => void,
    isStale = false,
  ): void {
    const done = (refusal: KvraftError | null): void => principal.guard.run(callback, refusal);
    const shutOut = principal.peer.redisRules?.protectedModeRefusal(principal.peer.address) ?? null;
    if (shutOut !== null) return this.#setup.clock.defer(() => done(shutOut));
    if (
      'token' in credentials &&
      SECRET_PROTOCOLS.has(principal.protocol) &&
      principal.isShutOut &&
      this.protectedMode?.provesSecret(credentials.token) === true
    ) {
      principal.trustWithSecret();
      return this.#setup.clock.defer(() => done(null));
    }
    const answer = (login: Login | null): void => {
      principal.enter(login);
      if (login !== null) return done(null);
      this.#recordFailure(principal, credentials);
      if (mayApplyLater(principal, credentials)) return done(unappliedPassword());
      const whyClosed = this.#setup.whyClosed?.(principal.protocol) ?? '';
      done(principal.isShutOut || this.areUsersUnknown ? principal.refusal : wrong(credentials, whyClosed));
    };
    const accept = (login: Login): void => {
      if (!principal.isAdmittedAs(login)) return done(legacyRefusal(login));
      const token = tokenOf(login);
      if (token === null) answer(lasts(principal, login) ? { ...login, lasts: true } : login);
      else this.tokenUses.note(token, () => answer(login));
    };
    // The password can change while it is being verified. Logins by other users in the meantime do not matter.
    const basis = (): unknown =>
      'token' in credentials || parseToken(credentials.password) !== null
        ? this.access.version
        : identityOf(this.access.users.get(credentials.user)?.password ?? null);
    const before = basis();
    this.#check(principal, credentials, (login) => {
      if (login instanceof KvraftError) return done(login);
      const isValid = login !== null && this.isValid(login);
      // A login that outlasts its password must not rest on a password that only a lagging server still knows.
      if (isValid && (isStale || !lasts(principal, login))) return accept(login);
      if (isStale) return answer(null);
      this.#setup.readBarrier(deadlineMs, (outcome) => {
        if (!outcome.ok) return done(outcome.error);
        if (login !== null && this.isValid(login)) return accept(login);
        if (basis() === before) return answer(null);
        this.#check(principal, credentials, (login) => {
          if (login instanceof KvraftError) done(login);
          else if (login !== null && this.isValid(login)) accept(login);
          else answer(null);
        });
      });
    });
  }

  /** Hashes a new password for a principal that the caller has authorized to set it. Calls back in a later turn. */
  hashPassword(
    { peer, guard }: Principal,
    password: string,
    done: (hash: PasswordHash | KvraftError) => void,
    salt?: Buffer,
  ): void {
    this.#verifier.hash(peer.address, password, (hash) => guard.run(done, hash), salt);
  }

  byCertificate(name: string): Login | null {
    const user = this.access.users.get(name);
    return user === undefined ? null : { user: name, id: user.id, by: 'certificate' };
  }

  isValid({ user: name, id, by, lasts: isLasting }: Login): boolean {
    const user = this.access.users.get(name);
    if (user === undefined || user.id !== id || (user.isOff === true && isLasting !== true)) return false;
    if (by === 'certificate') return true;
    if ('token' in by) return user.tokens[by.token]?.hash === by.hash && !isOrphan(user, by.token);
    // ACL rules keep the salt, and every other change of a password replaces it.
    return isLasting === true
      ? user.password?.salt === by.password.salt
      : identityOf(user.password) === identityOf(by.password);
  }

  #recordFailure(principal: Principal, credentials: Credentials): void {
    const name = 'token' in credentials ? (this.#ownerOf(credentials.token) ?? '') : credentials.user;
    const awaitsUsers = this.isClosed && !this.access.isOn;
    // An unknown name is not shown, because a misconfigured client can send a password in its place.
    if (!awaitsUsers)
      this.refusals.logins.record(this.access.users.has(name) ? name : '', principal.peer.address);
    principal.wasDenied('authentication', { command: 'login' });
    if (!('token' in credentials))
      return this.auditor?.recordFailedLogin(principal, withoutSecret(credentials.user));
    const { token } = credentials;
    this.auditor?.recordFailedLogin(principal, name, parseToken(token)?.id ?? null);
  }

  #check(
    principal: Principal,
    credentials: Credentials,
    done: (login: Login | null | KvraftError) => void,
  ): void {
    const { peer, protocol } = principal;
    const { clock, passwordProtocol = protocol } = this.#setup;
    if ('token' in credentials) return clock.defer(() => done(this.#byToken(credentials.token)));
    // Without any users, a fast response cannot reveal which ones exist.
    if (this.access.version === 0) return clock.defer(() => done(null));
    const { user: name, password } = credentials;
    // Many clients support only names and passwords, so a token is accepted as the password.
    if (parseToken(password) !== null) {
      return clock.defer(() => {
        const login = this.#byToken(password);
        done(login?.user === name ? login : null);
      });
    }
    const { redisRules } = peer;
    if (protocol !== passwordProtocol && redisRules === undefined && peer.isOwner !== true)
      return clock.defer(() =>
        done(
          unauthenticated(`this server accepts passwords only on its ${passwordProtocol} port: use a token`),
        ),
      );
    const user = this.access.users.get(name);
    const hash = user?.password ?? null;
    const isAsInRedis = protocol === 'redis' || redisRules !== undefined;
    const checked = (matches: boolean | KvraftError): void => {
      if (matches instanceof KvraftError) done(matches);
      else if (
        !matches ||
        user === undefined ||
        hash === null ||
        redisRules?.admitsLogin(name, password) === false
      )
        done(null);
      else if (isRedisPassword(hash) && !isAsInRedis && peer.isOwner !== true) {
        this.#recordFailure(principal, credentials);
        this.legacy.noteRefusedPassword(principal, name);
        done(unauthenticated(REDIS_PASSWORD_ELSEWHERE));
      } else done({ user: name, id: user.id, by: { password: hash } });
    };
    if (hash?.input === 'none') clock.defer(() => checked(isAsInRedis));
    else this.#verifier.check({ address: peer.address, user: name, password, hash }, checked);
  }

  #byToken(text: string): Login | null {
    const token = parseToken(text);
    const name = this.#ownerOf(text);
    const user = name === undefined ? undefined : this.access.users.get(name);
    if (token === null || name === undefined || user === undefined) return null;
    const hash = user.tokens[token.id]?.hash ?? '';
    if (!isSecretOf(token.secret, hash) || isOrphan(user, token.id)) return null;
    return { user: name, id: user.id, by: { token: token.id, hash } };
  }

  #ownerOf(text: string): string | undefined {
    const token = parseToken(text);
    return token === null ? undefined : this.access.ownerOf(token.id);
  }
}

const isByRedisPassword = ({ by }: Login): boolean =>
  by !== 'certificate' && 'password' in by && isRedisPassword(by.password);

/** See `Login.lasts`. */
const lasts = ({ protocol }: Principal, login: Login): boolean =>
  protocol === 'redis' && isByRedisPassword(login);

function legacyRefusal(login: Login): KvraftError {
  const { user } = login;
  return unauthenticated(
    isByRedisPassword(login) && user !== DEFAULT_USER
      ? `the Redis password of ${user} is not valid on this connection: use TLS, and a token from kvraft token create ${user}`
      : `this cluster does not admit the user ${user} on this connection: use TLS, and a user with a password or token of its own`,
  );
}

/** A backup that restarts together with the servers can arrive before the primary has given the cluster their new password. */
const mayApplyLater = ({ peer, protocol }: Principal, credentials: Credentials): boolean =>
  protocol === 'rpc' &&
  'user' in credentials &&
  peer.redisRules?.awaitsPassword(credentials.user, credentials.password) === true;

const unappliedPassword = (): KvraftError =>
  new KvraftError(
    'UNREACHABLE',
    "this password is in the server's configuration, but the cluster has another, until the server without replicaof starts with this one",
    { retryable: true },
  );

/** The error must not reveal whether the user exists. */
function wrong(credentials: Credentials, whyClosed: string): KvraftError {
  const message = 'token' in credentials ? 'invalid or expired token' : 'wrong user or password';
  return unauthenticated(whyClosed === '' ? message : `${message} (${whyClosed})`);
}
