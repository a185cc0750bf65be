/** Gives access to the server to recover: through its peer port if it is running, and otherwise through its data directory. */
import { existsSync, statSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDamage } from '../../common/damage.ts';
import { KvraftError } from '../../common/errors.ts';
import type { FatalRequest } from '../../common/fatal-request.ts';
import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import { recordOf } from '../../replication/replica/log/envelope.ts';
import { AddressBook } from '../../replication/replica/members/address-book.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { verifyClosedStore } from '../../replication/store/lmdb-scrub.ts';
import { lockDirectory } from '../../replication/wal/directory-lock.ts';
import { nodeVfs } from '../../replication/wal/node-vfs.ts';
import { serverAddress } from '../../server/config/addresses.ts';
import { askAt, statusRow, survivorsOf } from '../../server/peers/admin-client.ts';
import { serverDirectory } from '../../server/config/config.ts';
import type { AuditConfig } from '../../server/config/security.ts';
import { AuditLog } from '../../server/security/audit-log.ts';
import { dataSetup } from '../../server/runtime/data-setup.ts';
import type { Verification } from '../../server/integrity/integrity.ts';
import { lastEndpoints } from '../../server/members/known-addresses.ts';
import {
  attemptRecovery,
  describeStopped,
  withStoppedMember,
  type StoppedServer,
} from '../../server/recovery/stopped-member.ts';
import type { Attempt, RecoveryMode, Survivor } from '../../server/recovery/survivor.ts';
import type { KnownAddress, ServerStatus } from '../../server/status/status.ts';
import { reportError } from '../../cli/program/errors.ts';
import { statusAt, type Cluster } from './survey.ts';

/** How long a running server may take to apply its log and start again. */
const RECOVERY_MS_MAX = 120_000;
const ASK_EVERY_MS = 200;

export type Recovered = Pick<ServerStatus, 'clusterId' | 'keys' | 'version'>;

export interface Outcome {
  /** Null if nothing was changed. */
  readonly recovered: Recovered | null;
  /** Null if the server has died meanwhile, or runs a version before 0.5.0. */
  readonly attempt: Attempt | null;
}

export interface Target {
  readonly isRunning: boolean;
  /** Whether a recovery has begun and must be finished. */
  readonly isInterrupted: boolean;
  readonly survivor: Survivor;
  /** The request at which a running server has stopped applying its log. */
  readonly fatalRequest?: FatalRequest | undefined;
  /** The addresses of the members, as far as the server has recorded them. */
  readonly addresses: readonly KnownAddress[];
  /** Resolves once all of the server's data is verified. Rejects with `STORE_DAMAGED`. */
  verify(): Promise<void>;
  attempt(mode: RecoveryMode): Promise<Outcome>;
}

export function withTarget<Result>(
  cluster: Cluster,
  serverId: number,
  use: (target: Target) => Promise<Result>,
): Promise<Result> {
  return openTarget(cluster, serverId, use).catch((error: unknown) => {
    throw isDamage(error) ? unrecoverable(serverId, error) : error;
  });
}

/** Replaces the usual advice for damage, which needs a quorum. */
function unrecoverable(id: number, cause: KvraftError): KvraftError {
  const damage = cause.message.replace(/[:;] (restore it from|rebuild this server).*$/, '');
  const message =
    `server ${id} is damaged and cannot be recovered (${damage}): ` +
    'recover another survivor, or restore a backup; see docs/recovery.md#the-survivor-is-damaged';
  return new KvraftError(cause.code, message, { cause });
}

async function openTarget<Result>(
  { config, keys }: Cluster,
  serverId: number,
  use: (target: Target) => Promise<Result>,
): Promise<Result> {
  const configured = config.servers.find(({ id }) => id === serverId);
  if (configured === undefined)
    throw new KvraftError('INVALID_CONFIG', `the configuration has no server ${serverId}`);
  const directory = serverDirectory(config, serverId);
  const last = lastEndpoints(nodeVfs, directory);
  const address = serverAddress(last === null ? configured : { ...last, hostname: last.host }, keys);
  const status = await statusAt(serverId, address);
  if (status?.id === serverId) return use(await runningTarget(address, status));
  if (!Identity.exists(nodeVfs, directory)) {
    const message =
      `server ${serverId} does not respond, and ${directory} is empty, missing or not readable: ` +
      "run this command on a surviving server's machine, with that server's KVRAFT_PATH if it has one";
    throw new KvraftError('INVALID_ARGUMENT', message);
  }
  const path = becomeOwnerOf(directory);
  const lock = await lockDirectory(path);
  const onFatal = (error: Error): never => process.exit(reportError(error, false));
  try {
    Identity.checkRelease(nodeVfs, path);
    // A damaged page could crash LMDB.
    verifyClosedStore(`${path}/state`, '', Infinity);
    const setup = { ...dataSetup({ config, serverId, logger: silentLogger, onFatal }), directory: path };
    return await use(
      await stoppedTarget((work) => withStoppedMember(setup, config.engine, work), config.audit),
    );
  } finally {
    lock.release();
  }
}

/**
 * Makes root continue as the server's user, who could not open files that root creates. Returns a path at which that user
 * reaches the directory: systemd keeps the data of a dynamic user below /var/lib/private, which only root can enter.
 */
function becomeOwnerOf(directory: string): string {
  const { uid, gid } = statSync(`${directory}/identity.json`);
  if (process.getuid?.() !== 0 || uid === 0) return directory;
  process.chdir(directory);
  process.setgid?.(gid);
  process.setuid?.(uid);
  return existsSync(directory) ? directory : '.';
}

/** Each use opens the data again, because an attempt leaves changes in memory. */
async function stoppedTarget(
  open: <Result>(use: (server: StoppedServer) => Promise<Result>) => Promise<Result>,
  audit: AuditConfig | null,
): Promise<Target> {
  const described = await open(async (server) => ({
    isInterrupted: server.identity.isRecovering,
    survivor: describeStopped(server),
    addresses: addressesIn(server),
  }));
  return {
    isRunning: false,
    ...described,
    verify: () =>
      open(async ({ store, verdicts }) => {
        // Everything else was verified when the directory was opened.
        Array.from(store.scrubFiles());
        // A state that the other servers have outvoted has valid checksums.
        const verdict = verdicts.get('damaged');
        if (verdict !== undefined) throw new KvraftError('STORE_DAMAGED', verdict.reason);
      }),
    attempt: (mode) =>
      open(async (server) => {
        const { identity, machine } = server;
        const attempt = await attemptRecovery(server, mode);
        const { clusterId } = identity;
        const isDone =
          !identity.isRecovering && (described.isInterrupted || clusterId !== described.survivor.clusterId);
        if (isDone && audit !== null) await record(audit, mode, identity.recovery?.formerClusterId ?? '');
        return {
          attempt,
          recovered: isDone ? { clusterId, keys: machine.keyCount, version: machine.version } : null,
        };
      }),
  };
}

/** Writes the audit record that a running server would have written. */
async function record(config: AuditConfig, mode: RecoveryMode, clusterId: string): Promise<void> {
  const log = new AuditLog(config, nodeClock, silentLogger);
  const action = mode === 'keep' ? 'recover' : 'skip-entry';
  log.record({
    atMs: Date.now(),
    user: '',
    from: '',
    protocol: 'admin',
    action,
    target: clusterId,
    allowed: true,
  });
  await log.close();
}

/** The addresses in the state, and in the log entries that follow it. */
function addressesIn({ store, initial }: StoppedServer): KnownAddress[] {
  const logged = initial.entries.flatMap((entry) => {
    const record = recordOf(entry);
    return record?.record === 'servers' ? Object.entries(record.entries) : [];
  });
  return [...new AddressBook(store).entries, ...logged].flatMap(([id, entry]) =>
    entry === null ? [] : { id: Number(id), ...entry },
  );
}

async function runningTarget(address: Address, status: ServerStatus): Promise<Target> {
  const [survivor] = await survivorsOf([address]);
  if (survivor === undefined) {
    const message = `server ${status.id} cannot recover while it runs, which needs kvraft 0.4.0: stop it, and repeat this command on its machine`;
    throw new KvraftError('INVALID_ARGUMENT', message);
  }
  const attempt: Target['attempt'] = (mode) => attemptRunning(status.id, address, survivor.clusterId, mode);
  const verify = (): Promise<void> => verifyRunning(status.id, address);
  const described = {
    survivor,
    addresses: status.places ?? [],
    fatalRequest: status.integrity?.fatalRequest,
  };
  return { isRunning: true, isInterrupted: false, ...described, verify, attempt };
}

async function verifyRunning(id: number, address: Address): Promise<void> {
  for (let restart = true; ; restart = false) {
    const response = await askAt(address)({ ask: 'verify', restart });
    const { state, damage = '' } = Object(response) as Partial<Verification>;
    if (state === 'passed') return;
    if (damage !== '') throw new KvraftError('STORE_DAMAGED', damage);
    if (state !== 'running') {
      const message = `nothing was changed: server ${id} could not verify its data: see its log, and repeat this command`;
      throw new KvraftError('INVALID_ARGUMENT', message);
    }
    await sleep(ASK_EVERY_MS);
  }
}

async function attemptRunning(
  id: number,
  address: Address,
  clusterId: string,
  mode: RecoveryMode,
): Promise<Outcome> {
  const ask = askAt(address);
  const processId = await ask({ ask: 'process' });
  const request = mode === 'keep' ? { ask: 'recover' } : { ask: 'skip-entry', isTrial: mode === 'trial' };
  const response = await ask({ ...request, clusterId }).catch((error: unknown) => {
    // The server may close its port before the response is sent.
    if (error instanceof KvraftError && error.outcome === 'unknown') return { refusal: '' };
    throw error;
  });
  const { refusal = `--skip-entry needs kvraft 0.5.0 on server ${id}` } = (response ?? {
    refusal: 'the server is restarting: repeat the command',
  }) as { readonly refusal?: string };
  if (refusal !== '') throw new KvraftError('INVALID_ARGUMENT', `nothing was changed: ${refusal}`);
  for (const endMs = performance.now() + RECOVERY_MS_MAX; performance.now() < endMs;) {
    await sleep(ASK_EVERY_MS);
    const current = await ask({ ask: 'process' }).catch(() => null);
    if (current === null || current === processId) continue;
    const [row, [survivor]] = await Promise.all([statusRow(id, ask), survivorsOf([address])]);
    if (!row.up || survivor === undefined) continue;
    const recovered = row.formerClusterIds?.includes(clusterId) === true ? row : null;
    return { recovered, attempt: survivor.attempt ?? null };
  }
  const message = `server ${id} has not finished the recovery: see its log, start it if it has died, and repeat this command`;
  throw new KvraftError('TIMEOUT', message, { outcome: 'unknown' });
}
