/** Gives access to the server to recover: through its peer port if it is running, and otherwise through its data directory. */
import { existsSync, statSync } from 'node:fs';
import { isDamage } from '../../common/damage.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import type { FatalRequest } from '../../common/fatal-request.ts';
import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { recordOf } from '../../replication/replica/log/envelope.ts';
import { AddressBook } from '../../replication/replica/members/address-book.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { unappliedChanges } from '../../replication/replica/open/open-data-directory.ts';
import { verifyClosedStore } from '../../storage/store/lmdb-scrub.ts';
import { lockDirectory } from '../../storage/wal/directory-lock.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { serverDirectory } from '../../server/config/config.ts';
import type { AuditConfig } from '../../server/config/security.ts';
import { AuditLog } from '../../server/security/audit-log.ts';
import { dataSetup } from '../../server/runtime/data-setup.ts';
import { lastEndpoints } from '../../server/members/known-addresses.ts';
import {
  attemptRecovery,
  describeStopped,
  withStoppedMember,
  type StoppedServer,
} from '../../server/recovery/stopped-member.ts';
import type { Attempt, RecoveryMode, Survivor } from '../../server/recovery/survivor.ts';
import type { KnownAddress } from '../../server/status/member-status.ts';
import type { ServerStatus } from '../../server/status/status.ts';
import { counted } from '../../base/counted.ts';
import type { Reporter } from '../../common/reporter.ts';
import { poll } from '../../base/retry.ts';
import { serverPort, type PeerPort } from '../admin/peer-port.ts';
import { refused } from '../refused.ts';
import { statusAt, type Cluster } from './survey.ts';

/** How long a running server may take to apply its log and start again. */
const RECOVERY_MS_MAX = 120_000;
const ASK_EVERY_MS = 200;

export type Recovered = Pick<ServerStatus, 'clusterId' | 'keys' | 'version'>;

export const recoveredText = (server: number, { clusterId, keys, version }: Recovered): string =>
  `Recovered server ${server} as cluster ${clusterId}, with ${counted(keys, 'key')}; new versions are above ${version}.`;

/** The cluster to recover, and the operator. */
export interface Recovery extends Cluster {
  readonly isDryRun: boolean;
  readonly reporter: Reporter;
  /** Throws unless the operator agrees. */
  readonly confirm: () => Promise<void>;
  /** Ends the process after a failed write to the data directory. */
  readonly onFatal: (error: Error) => never;
}

export interface Outcome {
  /** Null if nothing was changed. */
  readonly recovered: Recovered | null;
  /** Null if the server has died meanwhile. */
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
  recovery: Recovery,
  serverId: number,
  use: (target: Target) => Promise<Result>,
): Promise<Result> {
  return openTarget(recovery, serverId, use).catch((error: unknown) => {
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
  { config, keys, onFatal }: Recovery,
  serverId: number,
  use: (target: Target) => Promise<Result>,
): Promise<Result> {
  const configured = config.servers.find(({ id }) => id === serverId);
  if (configured === undefined)
    throw new KvraftError('INVALID_CONFIG', `the configuration has no server ${serverId}`);
  const directory = serverDirectory(config, serverId);
  const last = lastEndpoints(nodeVfs, directory);
  const peer = serverPort(last === null ? configured : { ...last, id: serverId, hostname: last.host }, keys);
  const status = await statusAt(peer);
  if (status?.id === serverId) return use(await runningTarget(peer, status));
  if (!Identity.exists(nodeVfs, directory)) {
    const message =
      `server ${serverId} does not respond, and ${directory} is empty, missing or not readable: ` +
      "run this command on a surviving server's machine, with that server's KVRAFT_PATH if it has one";
    throw invalid(message);
  }
  const path = becomeOwnerOf(directory);
  const lock = await lockDirectory(path);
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
  const logged = unappliedChanges(initial).flatMap((entry) => {
    const record = recordOf(entry);
    return record?.record === 'servers' ? Object.entries(record.entries) : [];
  });
  return [...new AddressBook(store).entries, ...logged].flatMap(([id, entry]) =>
    entry === null ? [] : { id: Number(id), ...entry },
  );
}

const RESTARTING = 'the server is restarting: repeat the command';

async function runningTarget(peer: PeerPort, status: ServerStatus): Promise<Target> {
  const survivor = await peer.survivor();
  if (survivor === null) throw refused(RESTARTING);
  const attempt: Target['attempt'] = (mode) => attemptRunning(peer, survivor.clusterId, mode);
  const verify = (): Promise<void> => verifyRunning(peer);
  const described = {
    survivor,
    addresses: status.places,
    fatalRequest: status.integrity.fatalRequest,
  };
  return { isRunning: true, isInterrupted: false, ...described, verify, attempt };
}

async function verifyRunning(peer: PeerPort): Promise<void> {
  const hasPassed = async (attempts: number): Promise<boolean> => {
    const { state, damage = '' } = (await peer.ask('verify', { restart: attempts === 0 })) ?? {};
    if (state === 'passed') return true;
    if (damage !== '') throw new KvraftError('STORE_DAMAGED', damage);
    if (state !== 'running')
      throw refused(`server ${peer.id} could not verify its data: see its log, and repeat this command`);
    return false;
  };
  await poll(hasPassed, { delayMs: ASK_EVERY_MS });
}

async function attemptRunning(peer: PeerPort, clusterId: string, mode: RecoveryMode): Promise<Outcome> {
  const { id } = peer;
  const processId = await peer.ask('process', {});
  const request =
    mode === 'keep'
      ? peer.ask('recover', { clusterId })
      : peer.ask('skip-entry', { isTrial: mode === 'trial', clusterId });
  const response = await request.catch((error: unknown) => {
    // The server may close its port before the response is sent.
    if (error instanceof KvraftError && error.outcome === 'unknown') return { refusal: '' };
    throw error;
  });
  const refusal = response?.refusal ?? RESTARTING;
  if (refusal !== '') throw refused(refusal);
  const check = async (): Promise<Outcome | false> => {
    const current = await peer.ask('process', {}).catch(() => null);
    if (current === null || current === processId) return false;
    const [row, survivor] = await Promise.all([peer.status(), peer.survivor()]);
    if (!row.up || survivor === null) return false;
    const recovered = row.formerClusterIds?.includes(clusterId) === true ? row : null;
    return { recovered, attempt: survivor.attempt ?? null };
  };
  const outcome = await poll(check, { delayMs: ASK_EVERY_MS, timeoutMs: RECOVERY_MS_MAX });
  if (outcome !== undefined) return outcome;
  const message = `server ${id} has not finished the recovery: see its log, start it if it has died, and repeat this command`;
  throw new KvraftError('TIMEOUT', message, { outcome: 'unknown' });
}
