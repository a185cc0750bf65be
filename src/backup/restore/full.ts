/** Restores a whole backup in the place of a cluster's data. */
import type { DataSummary, RestoreStatus } from '../../api/restore-status.ts';
import { versionAfter } from '../../api/version-margin.ts';
import { retry } from '../../base/retry.ts';
import { parseReply, type RpcRestore } from '../../api/rpc/rpc-replies.ts';
import { counted } from '../../base/counted.ts';
import type { AccessInfo, Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { Restorer } from '../../client/restorer.ts';
import { hasCode, KvraftError, messageOf } from '../../common/errors.ts';
import { ADMIN, AWAITING_RESTORE } from '../../state/access/access.ts';
import { wallTimeOf, type BackupHead } from '../../state/backup/format.ts';
import { namespaces } from '../../state/format/namespaces.ts';
import { ask, promised } from '../promised.ts';
import type { BackupFile } from '../reader.ts';
import type { VerifiedBackup } from '../verify.ts';
import { versionFloorOf, type RestoreEffects, type Restoring } from './context.ts';
import { protectionWarnings, warnOfLostProtection } from './protection.ts';
import {
  clearCluster,
  hasOnlyDeletedKeys,
  newAttempt,
  NotStarted,
  REMOVAL_POLL_MS,
  REMOVAL_WAIT,
  replacementOf,
  type Replacement,
  type ReplaceRules,
} from './replace.ts';
import type { RestoreNote } from './status.ts';

/** The timeout for each block. It is long because the disks of a quorum may need to catch up. */
const STEP_MS_MAX = 60_000;
/** The maximum number of blocks in flight. */
const AHEAD = 8;

export interface FullPreview extends RestoreEffects {
  readonly kind: 'full-preview';
  readonly summary: DataSummary;
  /** Null if the restore would need no confirmation. */
  readonly replacement: Replacement | null;
  /** The number of users that would be restored. */
  readonly users: number;
  readonly enablesAuthentication: boolean;
}

export interface FullRestore extends RestoreEffects {
  readonly kind: 'full';
  readonly isResumed: boolean;
}

/** How a full restore treats what the cluster has. */
export interface Destination {
  /** As of the command's start. Null if the cluster is too old to replace its data. */
  readonly status: RestoreStatus | null;
  readonly note: RestoreNote;
  readonly rules: ReplaceRules;
}

/** For a cluster that cannot replace its data: throws if it has keys, unless they are those of an interrupted restore. */
export async function requireEmptyOrResumable(client: Client, signal: AbortSignal): Promise<void> {
  // The cluster refuses this request during a restore.
  const isServing = await client.access.list({ signal }).then(
    () => true,
    (error: unknown) => {
      if (hasCode(error, 'UNAUTHENTICATED')) throw error;
      return false;
    },
  );
  if (isServing) await requireEmpty(client, signal);
}

async function requireEmpty(client: Client, signal: AbortSignal): Promise<void> {
  const { keys } = await client.status({ signal });
  if (keys === 0 || (await hasOnlyDeletedKeys(client, signal))) return;
  const message = `the cluster has ${counted(keys, 'key')}, but a full restore requires an empty cluster`;
  throw explained(new KvraftError('EXISTS', message), null);
}

/** Fails if the cluster would refuse the restore because of its keys or the user's permissions. */
export async function previewWhole(
  restoring: Restoring,
  { status, note, rules }: Destination,
): Promise<FullPreview> {
  const { client, signal, backup, warn } = restoring;
  const replacement = status && (await replacementOf(restoring, status, note, rules));
  const { summary, totals, head } = backup;
  const effects = {
    kind: 'full-preview',
    restored: totals.keys,
    versionsAbove: versionFloorIn(status, head),
    summary,
    replacement,
  } as const;
  // The cluster does not list its users during a restore.
  if (status !== null && status.stage !== 'none')
    return { ...effects, users: 0, enablesAuthentication: false };
  const access = await client.access.list({ signal }).catch((error: unknown) => {
    throw hasCode(error, 'RESTORING') ? explained(error, status) : error;
  });
  if (access.isOn && !isAdministrator(access))
    throw new KvraftError('PERMISSION_DENIED', 'a full restore requires an administrator');
  if (status === null) await requireEmpty(client, signal);
  const takesUsers =
    replacement === null && takesUsersOf(backup, access, (await client.status({ signal })).version);
  if (!takesUsers)
    for (const warning of await protectionWarnings(client, backup, true, signal)) warn(warning);
  const users = takesUsers ? backup.userNames.length : 0;
  return { ...effects, users, enablesAuthentication: takesUsers && backup.requiresLogin && !access.isOn };
}

/** The versions jump ahead of the cluster's own too, which is how a continuous backup notices the restore. */
const versionFloorIn = (status: RestoreStatus | null, head: BackupHead): number =>
  Math.max(versionFloorOf(head), versionAfter(status?.version ?? 0, 0, 0));

/** Predicts the decision of `state/backup/restore.ts`. */
function takesUsersOf(
  { requiresLogin, tokenIds }: VerifiedBackup,
  { users, roles }: AccessInfo,
  version: number,
): boolean {
  if (users.length === 0 && roles.every(({ name }) => name === ADMIN)) return true;
  const sharesToken = users.some(({ tokens }) => tokens.some(({ id }) => tokenIds.has(id)));
  return (
    requiresLogin && (roles.some(({ name }) => name === AWAITING_RESTORE) || (version === 0 && sharesToken))
  );
}

function isAdministrator({ user, users, roles }: AccessInfo): boolean {
  const own = users.find(({ name }) => name === user)?.roles ?? [];
  return roles.some(({ name, manage }) => own.includes(name) && manage.includes(''));
}

export async function restoreWhole(
  restoring: Restoring,
  { status: first, note, rules }: Destination,
): Promise<FullRestore> {
  const { client, signal, source, backup, progress, info } = restoring;
  const { keys: total } = backup.totals;
  const onProgress = (keys: number): void => progress.update(keys, total);
  const onWait = (): void => info(REMOVAL_WAIT);
  try {
    const status = first && (await clearCluster(restoring, note, rules));
    const version = versionFloorIn(status, backup.head);
    const firstBlock = await restoreAll(client, await source.open(), { version, signal, onProgress, onWait });
    await warnOfLostProtection(restoring, true);
    const hasBegun = status?.backup === backup.head.id;
    const versionsAbove = hasBegun ? status.version : version;
    return { kind: 'full', restored: total, versionsAbove, isResumed: hasBegun || firstBlock !== 0 };
  } catch (error) {
    throw explained(error, first);
  }
}

/** Appends advice on what to do next, depending on the error code. */
function explained(error: unknown, status: RestoreStatus | null): unknown {
  if (!(error instanceof KvraftError) || error instanceof NotStarted) return error;
  const { code, outcome, retryable } = error;
  const next =
    code === 'EXISTS'
      ? `${status === null ? 'to replace them, finish the upgrade; or ' : ''}use --prefix "" to restore all keys alongside the existing ones`
      : code === 'RESTORING'
        ? 'resume that restore, or abandon it with kvraft restore --discard'
        : ['UNSUPPORTED_VERSION', 'INVALID_ARGUMENT', 'UNAUTHENTICATED', 'PERMISSION_DENIED'].includes(code)
          ? null
          : 'run the same command again to resume; until then the cluster may hold part of the backup and reject clients';
  const message = next === null ? error.message : `${error.message}; ${next}`;
  return new KvraftError(code, message, { outcome, retryable, cause: error });
}

interface RestoreAllOptions {
  /** All new versions are greater than this one. */
  readonly version: number;
  readonly signal: AbortSignal;
  /** Receives the number of keys restored so far. */
  readonly onProgress: (keys: number) => void;
  /** Called once if the restore has to wait for the removal of deleted keys. */
  readonly onWait: () => void;
}

/** Restores a backup into an empty cluster, or resumes an interrupted restore. Resolves with the number of the first block that it has sent. */
async function restoreAll(client: Client, file: BackupFile, options: RestoreAllOptions): Promise<number> {
  const { version, signal, onProgress } = options;
  const { core, clock } = KvClient.partsOf(client);
  const { id, logTimeMs } = file.head;
  const restorer = new Restorer(core, clock, STEP_MS_MAX, {
    id,
    version,
    logTimeMs,
    takenAtMs: wallTimeOf(file.head),
    ...(/^[\da-f]{32}$/.test(file.head.clusterId) && { source: file.head.clusterId }),
  });
  const { next: firstBlock } = await begin(client, restorer, options);
  const inFlight: Promise<unknown>[] = [];
  let keys = 0;
  let number = 0;
  for await (const { bytes, entries } of file.blocks()) {
    keys += entries.filter(([key]) => key.startsWith(namespaces.record)).length;
    const own = number++;
    if (own < firstBlock) continue;
    const sent = promised<null>(signal, (done) => restorer.send(own, bytes, done));
    // Prevent an unhandled rejection. The error is thrown when the promise is awaited below.
    sent.catch(() => undefined);
    inFlight.push(sent);
    if (inFlight.length >= AHEAD) await inFlight.shift();
    onProgress(keys);
  }
  await Promise.all(inFlight);
  await promised<null>(signal, (done) => restorer.end(number, done));
  return firstBlock;
}

/** Starts or resumes the restore, as soon as the cluster has removed the records of its deleted keys. */
async function begin(
  client: Client,
  restorer: Restorer,
  { signal, onWait }: RestoreAllOptions,
): Promise<RpcRestore> {
  const attempt = newAttempt();
  // The cluster reports the records of a flush with OVERLOADED, and those of a deleted range as keys.
  const isRemoving = async (error: unknown): Promise<boolean> =>
    hasCode(error, 'OVERLOADED') || (hasCode(error, 'EXISTS') && (await hasOnlyDeletedKeys(client, signal)));
  return retry(() => promised<RpcRestore>(signal, (done) => restorer.begin(attempt, done)), {
    delayMs: REMOVAL_POLL_MS,
    faultOf: async (error) => ((await isRemoving(error)) ? messageOf(error) : null),
    onFault: (_, failures) => failures === 1 && onWait(),
  });
}

/** Abandons an interrupted restore, and deletes what it has restored. */
export async function discardRestore(client: Client, signal: AbortSignal): Promise<void> {
  await ask(client, signal, { type: 'restore-drop' }, parseReply.restore);
}
