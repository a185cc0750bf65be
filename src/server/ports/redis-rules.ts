/**
 * RPC and HTTP offer more than Redis's rules describe, such as deleted values. So a user of Redis can use them only if it could become
 * a member anyway. Any other user who is allowed to run INFO gets the status and the metrics.
 */
import { DEFAULT_USER } from '../../api/access-change.ts';
import type { RedisRequest } from '../../api/redis/request.ts';
import type { RpcServerAddress } from '../../api/rpc/rpc-handshake.ts';
import { isLocalAddress } from '../../base/loopback.ts';
import { KvraftError, ProtectedModeError } from '../../common/errors.ts';
import { sha256Of } from '../../common/password-hash.ts';
import type { AccessView } from '../../state/access/access.ts';
import { NO_PERMISSIONS, type Permissions } from '../../state/access/permissions.ts';
import { option } from '../../state/redis/arguments.ts';
import { usesScripts } from '../../state/redis/table.ts';
import { hasOnlyRedisPort } from '../config/configured-address.ts';
import { rpcAddress } from '../config/listeners.ts';
import { needsNoPassword } from '../protocols/redis/acl/logins.ts';
import { ownPermissions, ownRulesAdmit } from '../protocols/redis/acl/own-rules.ts';
import { isDeclared } from '../protocols/redis/acl/stored-users.ts';
import { isFullAdministrator } from '../protocols/redis/commands/contact.ts';
import { NO_REPLICAS, replicasMinOf } from '../protocols/redis/data-gate.ts';
import { LOADING_FILES } from '../protocols/redis/replication.ts';
import type { Snapshots } from '../protocols/redis/snapshots.ts';
import { isOfPassword } from '../service/access/login-tokens.ts';
import { tokenOf, type Login } from '../service/access/login.ts';
import { denied } from '../service/access/principal.ts';
import type { RedisRules } from '../service/access/redis-rules.ts';
import type { AccessRequest } from '../service/requests.ts';
import { PROTECTED_TEXT } from './bind-address.ts';
import type { ListenerContext } from './listener-context.ts';
import type { RedisSettings } from './redis-settings.ts';
import { Members } from './replica-set.ts';

/** A user who lacks these cannot become a member, or change its own rules. */
const JOINING_COMMANDS = ['replconf', 'acl'];

const NEEDS_ADMINISTRATOR =
  'use the console or the commands of kvraft, which need a Redis user that is configured with ~* &* +@all, and no rename-command for ACL or REPLCONF';

/** Servers that start together have a leader and the primary's users well within this time. */
const APPLYING_MS_MAX = 60_000;

const changesKeys = (request: AccessRequest): boolean =>
  request.type === 'write' && request.ops.some(({ op }) => op !== 'access');

function blocksOf(request: AccessRequest): RedisRequest[] {
  if (request.type === 'redis') return [request.request];
  return request.type === 'write'
    ? request.ops.flatMap((op) => (op.op === 'redis' ? (op.request ?? []) : []))
    : [];
}

const mayRunInfo = (permissions: Permissions): boolean =>
  permissions.administers('info') && !permissions.denies('info');

export class PortRules implements RedisRules {
  readonly #settings: RedisSettings;
  readonly #snapshots: Snapshots;
  readonly #context: ListenerContext;
  readonly #isEncrypted: boolean;
  readonly #members: Members;
  readonly #openedMs: number;

  constructor(settings: RedisSettings, snapshots: Snapshots, context: ListenerContext, isEncrypted: boolean) {
    this.#settings = settings;
    this.#snapshots = snapshots;
    this.#context = context;
    this.#isEncrypted = isEncrypted;
    this.#members = new Members(context);
    this.#openedMs = context.clock.monotonicMs();
  }

  get isDefaultOpen(): boolean {
    return needsNoPassword(this.#settings.acl, this.#access) && this.admitsLogin(DEFAULT_USER, null);
  }

  get whyUnavailable(): string {
    const [code] = this.#refusal.split(' ');
    return code
      ? `it refuses data commands with ${code}: if that lasts, run kvraft status in its container or directory`
      : '';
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

  awaitsPassword(user: string, password: string): boolean {
    const { acl, replication } = this.#settings;
    const isEdited = replication.ownRules !== null && replication.hasOwnFile;
    if (!isEdited && this.#context.clock.monotonicMs() - this.#openedMs > APPLYING_MS_MAX) return false;
    const own = acl.declared.get(user);
    return own?.isOn === true && own.passwords.includes(sha256Of(password));
  }

  protectedModeRefusal(address: string): KvraftError | null {
    const { isProtected, acl } = this.#settings;
    const isRefused = isProtected && !isLocalAddress(address) && needsNoPassword(acl, this.#access);
    return isRefused ? new ProtectedModeError(PROTECTED_TEXT) : null;
  }

  permissionsOf(login: Login): Permissions {
    return this.limitOf(login) === null ? this.#access.permissionsOf(login.user) : NO_PERMISSIONS;
  }

  limitOf(login: Login): KvraftError | null {
    const { user } = login;
    if (!this.#isRedisLogin(login)) return null;
    const isAdministrator =
      this.#access.permissionsOf(user).mayAll('manage') && this.#allow(user, isFullAdministrator);
    return isAdministrator && !JOINING_COMMANDS.some((name) => this.#isRenamed(user, name))
      ? null
      : denied(user, NEEDS_ADMINISTRATOR);
  }

  refusalOf(login: Login, request: AccessRequest): KvraftError | null {
    const { user } = login;
    const limit = this.limitOf(login);
    if (request.type === 'any' && request.right === undefined && request.usesLog !== true)
      return limit === null || this.#allow(user, mayRunInfo)
        ? null
        : denied(user, 'read the status or the metrics, which needs +info');
    if (limit !== null) return limit;
    const blocks = this.#isRedisLogin(login) ? blocksOf(request) : [];
    const names = blocks.flatMap(({ commands }) => commands.map(([name]) => option(name)));
    // The state machine knows only the cluster's names, so a script could call what this server's own file hides.
    const ownNames = blocks.some(usesScripts)
      ? [...(this.#settings.replication.ownRules?.renamed.keys() ?? [])]
      : [];
    if (ownNames.some((name) => this.#isRenamed(user, name)))
      return denied(
        user,
        "run scripts at this server, whose users or rename-command differ from its primary's",
      );
    const renamed = names.find((name) => this.#isRenamed(user, name));
    if (renamed !== undefined) return denied(user, `run ${renamed}, which rename-command hides`);
    // Such a server can have outdated data, or be about to give it up.
    const reason = this.#refusal || (changesKeys(request) && this.#lacksReplicas ? NO_REPLICAS.message : '');
    return reason === ''
      ? null
      : new KvraftError('NOT_LEADER', `this server refuses requests: ${reason}`, { retryable: true });
  }

  get #access(): AccessView {
    return this.#context.service.gate.access;
  }

  /** The error for Redis's data commands, which starts with its code, or empty. */
  get #refusal(): string {
    const { refusal, delay } = this.#settings.replication;
    if (this.#snapshots.isLoading) return LOADING_FILES;
    if (this.#context.service.redis.clients.isDraining) return 'MASTERDOWN it is shutting down';
    return refusal || (delay === null ? '' : 'LOADING it is starting, and has yet to find its cluster');
  }

  get #lacksReplicas(): boolean {
    const replicaSet = this.#members;
    const wanted = replicasMinOf({ replication: this.#settings.replication, replicaSet });
    return wanted > 0 && replicaSet.goodReplicas() < wanted;
  }

  /** An administrator has chosen to give a user more than Redis does if it has other roles, or a token of its own. */
  #isRedisLogin(login: Login): boolean {
    const [user, token] = [this.#access.users.get(login.user), tokenOf(login)];
    return (
      user !== undefined &&
      isDeclared(this.#access, login.user) &&
      (token === null || isOfPassword(user, token))
    );
  }

  #isRenamed(user: string, command: string): boolean {
    const isOwn = this.#settings.replication.ownRules?.renamed.has(command) === true;
    return isOwn || this.#access.permissionsOf(user).withOriginalName([command]) === null;
  }

  /** Whether both the cluster's rules and this server's own pass a test. */
  #allow(user: string, test: (permissions: Permissions) => boolean): boolean {
    const { ownRules } = this.#settings.replication;
    const own = ownRules === null ? [] : [ownPermissions(ownRules, user)];
    return [this.#access.permissionsOf(user), ...own].every((each) => each !== null && test(each));
  }
}
