import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../base/errors.ts';
import type { PasswordHash, PasswordHasher } from '../../base/password-hash.ts';
import { isSecretOf, parseToken } from '../../base/token.ts';
import type { AccessView } from '../../kv/access/access.ts';
import type { KvStateMachine } from '../../kv/machine.ts';
import type { QuotaView } from '../../kv/quotas.ts';
import type { ReadOutcome } from '../../replica/replicator.ts';
import type { Peer } from './peer.ts';
import type { Audit } from './audit.ts';
import { LeaseHolders } from './lease-holders.ts';
import { isOrphan } from './login-tokens.ts';
import { PasswordVerifier } from './password-verifier.ts';
import type { Credentials } from '../../wire/credentials.ts';
import { Principal, unauthenticated, type Login, type PrincipalHost } from './principal.ts';
import { Auditor } from './auditor.ts';

export interface GateSetup {
  readonly machine: Pick<KvStateMachine, 'access' | 'lease' | 'quotas'>;
  readonly clock: Clock;
  readBarrier(deadlineMs: number, done: (outcome: ReadOutcome) => void): void;
  /** Absent: nobody writes down who does what. */
  readonly audit?: Audit | null;
  readonly passwords: PasswordHasher;
}

/** Visitors without a name are remembered by address, so many of them. */
const UNKNOWN_MAX = 1_000;

/** Where a server finds out who its clients are. One for all listeners. */
export class Gate implements PrincipalHost {
  readonly #setup: GateSetup;
  readonly #verifier: PasswordVerifier;
  /** Null without an audit log. */
  readonly auditor: Auditor | null;
  readonly leaseHolders: LeaseHolders;
  /** Connections that came without a name while nobody was asked for it, by address. */
  readonly #unknown = new Map<string, number>();

  constructor(setup: GateSetup) {
    this.#setup = setup;
    this.#verifier = new PasswordVerifier(setup.clock, setup.passwords);
    this.auditor = setup.audit ? new Auditor(setup.audit, setup.clock) : null;
    this.leaseHolders = new LeaseHolders(setup.clock, (lease) => setup.machine.lease(lease) !== undefined);
  }

  get access(): AccessView {
    return this.#setup.machine.access;
  }

  get quotas(): QuotaView {
    return this.#setup.machine.quotas;
  }

  /** Who came by this connection, and speaks this protocol. */
  principal(peer?: Peer, protocol?: string): Principal {
    return new Principal(this, peer, protocol);
  }

  /** How many connections came without a name, by address, since this server began. */
  get unknown(): ReadonlyMap<string, number> {
    return this.#unknown;
  }

  countUnknown({ address }: Peer): void {
    if (this.#unknown.size >= UNKNOWN_MAX && !this.#unknown.has(address)) return;
    this.#unknown.set(address, (this.#unknown.get(address) ?? 0) + 1);
  }

  /**
   * Takes note of what a visitor shows while nobody is asked who he is. It is not checked, and does no harm if it is wrong: only that he
   * has a name is told.
   */
  greet(principal: Principal, credentials: Credentials): void {
    const name = 'token' in credentials ? this.#ownerOf(credentials.token) : credentials.user;
    if (name !== undefined && this.access.users.has(name)) principal.hasName();
  }

  /**
   * Has a visitor enter under the name that these show. Calls back in a later turn, with why he may not. Where this server does not know
   * him, it makes sure that it is not only behind.
   */
  enter(
    principal: Principal,
    credentials: Credentials,
    deadlineMs: number,
    callback: (refusal: KvraftError | null) => void,
  ): void {
    const done = (refusal: KvraftError | null): void => principal.guard.run(callback, refusal);
    const answer = (login: Login | null): void => {
      principal.enter(login);
      if (login === null)
        this.auditor?.recordFailedLogin(principal, 'user' in credentials ? credentials.user : '');
      done(login === null ? wrong(credentials) : null);
    };
    // To check a password takes a while, in which it may change. Others who log in meanwhile make no difference.
    const basis = (): unknown =>
      'token' in credentials || parseToken(credentials.password) !== null
        ? this.access.version
        : this.access.users.get(credentials.user)?.password?.hash;
    const before = basis();
    this.#check(principal, credentials, (login) => {
      if (login instanceof KvraftError) return done(login);
      if (login !== null && this.isValid(login)) return answer(login);
      this.#setup.readBarrier(deadlineMs, (outcome) => {
        if (!outcome.ok) return done(outcome.error);
        if (basis() === before) return answer(null);
        this.#check(principal, credentials, (login) =>
          login instanceof KvraftError
            ? done(login)
            : answer(login !== null && this.isValid(login) ? login : null),
        );
      });
    });
  }

  /** Hashes a new password for a principal that the caller has authorized to set it. Calls back in a later turn. */
  hashPassword(
    { peer, guard }: Principal,
    password: string,
    done: (hash: PasswordHash | KvraftError) => void,
  ): void {
    this.#verifier.hash(peer.address, password, (hash) => guard.run(done, hash));
  }

  byCertificate(name: string): Login | null {
    const user = this.access.users.get(name);
    return user === undefined ? null : { user: name, id: user.id, by: 'certificate' };
  }

  isValid({ user: name, id, by }: Login): boolean {
    const user = this.access.users.get(name);
    if (user === undefined || user.id !== id) return false;
    if (by === 'certificate') return true;
    if ('token' in by) return user.tokens[by.token]?.hash === by.hash && !isOrphan(user, by.token);
    return user.password !== null && user.password.hash === by.password.hash;
  }

  #check(
    { peer }: Principal,
    credentials: Credentials,
    done: (login: Login | null | KvraftError) => void,
  ): void {
    const { clock } = this.#setup;
    if ('token' in credentials) return clock.defer(() => done(this.#byToken(credentials.token)));
    // There is nobody whom a quick answer could give away.
    if (this.access.version === 0) return clock.defer(() => done(null));
    const { user: name, password } = credentials;
    // Many clients know only names and passwords: a token may stand in the place of a password.
    if (parseToken(password) !== null) {
      return clock.defer(() => {
        const login = this.#byToken(password);
        done(login?.user === name ? login : null);
      });
    }
    const user = this.access.users.get(name);
    const hash = user?.password ?? null;
    this.#verifier.check({ address: peer.address, user: name, password, hash }, (matches) => {
      if (matches instanceof KvraftError) done(matches);
      else if (!matches || user === undefined || hash === null) done(null);
      else done({ user: name, id: user.id, by: { password: hash } });
    });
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

/** Who tries names must not learn which ones there are. */
const wrong = (credentials: Credentials): KvraftError =>
  unauthenticated(
    'token' in credentials ? 'there is no such token, or it has ended' : 'wrong user or password',
  );
