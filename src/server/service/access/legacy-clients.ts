/**
 * The clients from before a cluster was adopted: those without TLS, without a login, or with the password that all of them share.
 * They are admitted only where they were before, and only until the operator ends that (docs/adr/0082-adoption.md). The passwords
 * of Redis's other users outlast that end, but never work anywhere else.
 */
import { DEFAULT_USER } from '../../../api/access-change.ts';
import type { ChosenSettings, SettingValues } from '../../../api/settings.ts';
import type { Clock } from '../../../base/clock.ts';
import { isLoopback, withoutMapping } from '../../../base/loopback.ts';
import type { AccessView } from '../../../state/access/access.ts';
import type { Peer } from './peer.ts';
import { passesProtectedMode, type ProtectedMode } from './protected-mode.ts';

/** Where a server admits legacy clients. */
export interface LegacyScope {
  readonly protocols: readonly string[];
  /** Whether those protocols accept connections without TLS. */
  readonly plaintext: boolean;
  /** The addresses of this server that such a client can connect to, or null for all. */
  readonly addresses: readonly string[] | null;
}

/** What a client has yet to change. */
export type LegacyReason = 'plaintext' | 'anonymous' | 'shared-user' | 'redis-password';

export interface LegacyClient {
  readonly address: string;
  readonly protocol: string;
  readonly reason: LegacyReason;
  /** Absent until a connection has logged in. */
  readonly user?: string;
  readonly isRefused: boolean;
  /** The time since it last connected or was found connected. */
  readonly agoMs: number;
}

export interface LegacyStatus {
  readonly isAdmitted: boolean;
  /** Whether clients on other machines need no login. */
  readonly isOpen: boolean;
  readonly clients: readonly LegacyClient[];
}

export interface LegacySetup {
  readonly machine: {
    readonly settings: SettingValues;
    readonly chosenSettings: ChosenSettings;
    readonly access: Pick<AccessView, 'users'>;
  };
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** Absent on a server that has not been installed from an adopted cluster's bundle. */
  readonly legacyScope?: LegacyScope | undefined;
  /** See `GateSetup`. */
  readonly passwordProtocol?: string | undefined;
  /** Absent if it is off. */
  readonly protectedMode?: ProtectedMode | undefined;
  /** True on the servers of a secure cluster. */
  readonly keepsAuthentication?: boolean | undefined;
}

/** What a login rests on. `redis-password` is one of a `redis.conf` or of ACL SETUSER. */
export type Credential = 'none' | 'redis-password' | 'other';

interface Caller {
  readonly peer: Peer;
  readonly protocol: string;
}

const CLIENTS_MAX = 100;
/** Long enough for a nightly job to stay listed. */
const LISTED_MS = 25 * 3_600_000;

const reasonOf = (user: string, credential: Credential): LegacyReason | null =>
  credential === 'none' ? 'anonymous' : user === DEFAULT_USER ? 'shared-user' : null;

export class LegacyClients {
  readonly #setup: LegacySetup;
  /** The oldest first. */
  readonly #seen = new Map<string, Omit<LegacyClient, 'agoMs'> & { readonly atMs: number }>();

  constructor(setup: LegacySetup) {
    this.#setup = setup;
  }

  /** As in Redis, giving the user `default` a password or disabling it ends anonymous access. */
  get hasAnonymous(): boolean {
    const { settings, access } = this.#setup.machine;
    const user =
      settings.legacyClients === 1 && settings.anonymousClients === 1
        ? access.users.get(DEFAULT_USER)
        : undefined;
    return (
      user !== undefined && user.isOff !== true && (user.password === null || user.password.input === 'none')
    );
  }

  /** Whether a client that has not logged in is the user `default`. */
  admitsAnonymous(caller: Caller): boolean {
    const { legacyScope, passwordProtocol, protectedMode } = this.#setup;
    if (!this.hasAnonymous || caller.peer.isOwner === true) return false;
    if (legacyScope !== undefined) return this.#covers(caller);
    // Such a server still admits only the clients that it did before the adoption. The ports of a `redis.conf` screen their own.
    if (passwordProtocol !== undefined) return caller.protocol === passwordProtocol;
    return passesProtectedMode(protectedMode, caller.peer);
  }

  /** Whether the connection can be used at all. It lists one without TLS. */
  admitsConnection(caller: Caller, user?: string): boolean {
    const { legacyScope } = this.#setup;
    const { isEncrypted, isOwner } = caller.peer;
    if (legacyScope === undefined || isEncrypted === true || isOwner === true) return true;
    return this.#note(caller, 'plaintext', legacyScope.plaintext && this.#covers(caller), user);
  }

  /** Whether the client can be this user. It lists a legacy client that it refuses. */
  admitsUser(caller: Caller, user: string, credential: Credential): boolean {
    const { machine, legacyScope, keepsAuthentication } = this.#setup;
    // Deleting `legacyAccess` after the end of an adoption must not make the old password valid again.
    if (legacyScope === undefined)
      return (
        user !== DEFAULT_USER || keepsAuthentication !== true || machine.chosenSettings.legacyClients !== 0
      );
    const reason = reasonOf(user, credential);
    if (reason !== null) return this.#covers(caller) || this.#note(caller, reason, false);
    if (credential !== 'redis-password' || this.#isInScope(caller)) return true;
    return this.#note(caller, credential, false, user);
  }

  /** Lists an admitted client if it lacks a user of its own. */
  noteUser(caller: Caller, user: string, credential: Credential): void {
    if (this.#setup.legacyScope === undefined) return;
    const reason = reasonOf(user, credential);
    if (reason !== null) this.#note(caller, reason, true);
  }

  /** Lists a client that has presented a password from Redis on another protocol. */
  noteRefusedPassword(caller: Caller, user: string): void {
    if (this.#setup.legacyScope !== undefined) this.#note(caller, 'redis-password', false, user);
  }

  /** Undefined without a scope. */
  get status(): LegacyStatus | undefined {
    const { machine, clock, legacyScope } = this.#setup;
    if (legacyScope === undefined) return undefined;
    const nowMs = clock.monotonicMs();
    const clients = Array.from(this.#seen.values(), ({ atMs, ...client }) => ({
      ...client,
      agoMs: Math.round(nowMs - atMs),
    }));
    return {
      isAdmitted: machine.settings.legacyClients === 1,
      isOpen: this.hasAnonymous && legacyScope.addresses?.every(isLoopback) !== true,
      clients: clients.filter(({ agoMs }) => agoMs < LISTED_MS),
    };
  }

  #covers(caller: Caller): boolean {
    return this.#setup.machine.settings.legacyClients !== 0 && this.#isInScope(caller);
  }

  #isInScope({ peer, protocol }: Caller): boolean {
    const { legacyScope } = this.#setup;
    if (legacyScope === undefined) return false;
    const { protocols, addresses } = legacyScope;
    const localAddress = withoutMapping(peer.localAddress ?? '');
    const isAt = (address: string): boolean =>
      address === localAddress || (isLoopback(address) && isLoopback(localAddress));
    return (peer.isLegacyPort === true || protocols.includes(protocol)) && (addresses?.some(isAt) ?? true);
  }

  /** Returns `isAdmitted`. */
  #note({ peer, protocol }: Caller, reason: LegacyReason, isAdmitted: boolean, user?: string): boolean {
    const address = withoutMapping(peer.address);
    const key = `${address} ${protocol} ${reason} ${user}`;
    this.#seen.delete(key);
    const atMs = this.#setup.clock.monotonicMs();
    this.#seen.set(key, {
      address,
      protocol,
      reason,
      isRefused: !isAdmitted,
      atMs,
      ...(user !== undefined && { user }),
    });
    if (this.#seen.size > CLIENTS_MAX) this.#seen.delete(this.#seen.keys().next().value as string);
    return isAdmitted;
  }
}
