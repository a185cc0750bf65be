/**
 * RPC and HTTP offer more than Redis's rules describe, such as deleted values. So a user of Redis can use them only if it could become
 * a member anyway. Any other user who is allowed to run INFO gets the status and the metrics.
 */
import type { RpcServerAddress } from '../../api/rpc/rpc-handshake.ts';
import { isLocalAddress } from '../../base/loopback.ts';
import { KvraftError, ProtectedModeError } from '../../common/errors.ts';
import { sha256Of } from '../../common/password-hash.ts';
import type { AccessView } from '../../state/access/access.ts';
import { NO_PERMISSIONS, type Permissions } from '../../state/access/permissions.ts';
import { hasOnlyRedisPort } from '../config/configured-address.ts';
import { rpcAddress } from '../config/listeners.ts';
import { needsNoPassword } from '../protocols/redis/acl/logins.ts';
import { ownPermissions, ownRulesAdmit } from '../protocols/redis/acl/own-rules.ts';
import { isDeclared } from '../protocols/redis/acl/stored-users.ts';
import { isFullAdministrator } from '../protocols/redis/commands/contact.ts';
import { LOADING_FILES } from '../protocols/redis/replication.ts';
import type { Snapshots } from '../protocols/redis/snapshots.ts';
import type { Peer } from '../service/access/peer.ts';
import { denied } from '../service/access/principal.ts';
import type { RedisRules } from '../service/access/redis-rules.ts';
import { PROTECTED_TEXT } from './bind-address.ts';
import type { ListenerContext } from './listener-context.ts';
import type { RedisSettings } from './redis-settings.ts';
import { DEFAULT_USER } from '../../api/access-change.ts';

const mayRunInfo = (permissions: Permissions): boolean =>
  permissions.administers('info') && !permissions.denies('info');

export class PortRules implements RedisRules {
  readonly #settings: RedisSettings;
  readonly #snapshots: Snapshots;
  readonly #context: ListenerContext;
  readonly #isEncrypted: boolean;

  constructor(settings: RedisSettings, snapshots: Snapshots, context: ListenerContext, isEncrypted: boolean) {
    this.#settings = settings;
    this.#snapshots = snapshots;
    this.#context = context;
    this.#isEncrypted = isEncrypted;
  }

  get isDefaultOpen(): boolean {
    return needsNoPassword(this.#settings.acl, this.#access) && this.admitsLogin(DEFAULT_USER, null);
  }

  get whyUnavailable(): string {
    const { refusal, delay } = this.#settings.replication;
    if (this.#snapshots.isLoading) return LOADING_FILES;
    if (this.#context.service.redis.clients.isDraining) return 'it is shutting down';
    return refusal || (delay === null ? '' : 'it is starting, and has yet to find its cluster');
  }

  /** The servers announce only one of their two ports, so the other is assumed to be the same on all. */
  get servers(): RpcServerAddress[] {
    const { port, tls, usesTls } = this.#settings;
    const ownPort = this.#isEncrypted ? (tls?.port ?? 0) : port;
    const announced = this.#context.directory.servers.filter(hasOnlyRedisPort).map(rpcAddress);
    return usesTls === this.#isEncrypted ? announced : announced.map((each) => ({ ...each, port: ownPort }));
  }

  admitsLogin(user: string, password: string | null): boolean {
    return ownRulesAdmit(this.#settings.replication.ownRules, this.#access, user, password);
  }

  declares(user: string, password: string): boolean {
    const own = this.#settings.acl.declared.get(user);
    return own?.isOn === true && own.passwords.includes(sha256Of(password));
  }

  protectedModeRefusal({ address }: Peer): KvraftError | null {
    const { isProtected, acl } = this.#settings;
    const isRefused = isProtected && !isLocalAddress(address) && needsNoPassword(acl, this.#access);
    return isRefused ? new ProtectedModeError(PROTECTED_TEXT) : null;
  }

  permissionsOf(user: string): Permissions | null {
    return this.#allow(user, isFullAdministrator) ? this.#access.permissionsOf(user) : NO_PERMISSIONS;
  }

  denialOf(user: string, isForStatus: boolean): KvraftError | null {
    if (this.#allow(user, isFullAdministrator)) return null;
    if (!isForStatus)
      return denied(
        user,
        'use the console or the commands of kvraft, which need a Redis user with all commands on all keys',
      );
    return this.#allow(user, mayRunInfo)
      ? null
      : denied(user, 'read the status or the metrics, which needs +info');
  }

  get #access(): AccessView {
    return this.#context.service.gate.access;
  }

  /** Whether both the cluster's rules and this server's own pass a test. The users of `kvraft user add` have only their roles. */
  #allow(user: string, test: (permissions: Permissions) => boolean): boolean {
    const access = this.#access;
    if (!isDeclared(access, user)) return true;
    const { ownRules } = this.#settings.replication;
    const own = ownRules === null ? [] : [ownPermissions(ownRules, user)];
    return [access.permissionsOf(user), ...own].every((each) => each !== null && test(each));
  }
}
