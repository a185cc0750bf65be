/** The starts and stops of `redis-server` that decide about its data. Its server starts again whenever it joins a cluster. */
import { messageOf } from '../../common/errors.ts';
import type { FailureLog } from '../../common/failure-log.ts';
import type { ReplicaConfig, ReplicaNetwork } from '../../server/members/replicaof/local-member.ts';
import { prepareVolume } from '../../server/members/replicaof/member-record.ts';
import type { Invitation } from '../../server/members/replicaof/messages.ts';
import type { RunningServer, ServerSetup } from '../../server/runtime/setup.ts';
import { isDiskFull } from '../../storage/store/backend.ts';
import { failLoad, planLoad, type LoadPlan } from './first-load.ts';
import { memberFiles, NO_CHANGED_FILES } from './replicas/member-files.ts';
import { endpointsAt } from './replicas/own-address.ts';
import { ReplicaSet, type ReplicaSetParts } from './replicas/replica-set.ts';
import type { Volume } from './volume.ts';

export interface MemberSetup extends Pick<
  ReplicaSetParts,
  'translation' | 'configured' | 'restart' | 'saveCopy' | 'onFatal'
> {
  readonly volume: Volume;
  readonly logger: FailureLog;
}

export interface Launched {
  readonly server: RunningServer;
  readonly network: ReplicaNetwork;
  readonly config: ReplicaConfig;
  readonly hasFixedSecret?: boolean;
  readonly secrets: () => Pick<Invitation, 'secret' | 'token'>;
}

/** The steps of a start that depend on the machine's ports and addresses. */
export interface Launcher {
  readonly usesTls: boolean;
  /** The address of this machine that has replaced an earlier one. */
  successorOf(host: string): string;
  /** Writes the configuration of the server, and returns the function that starts it. */
  prepare(announced: ServerSetup['announced']): Promise<() => Promise<Launched>>;
}

export interface Member {
  readonly server: RunningServer;
  readonly replicas: ReplicaSet;
  /** Null unless the server is empty, and must load Redis's files. */
  readonly plan: LoadPlan | null;
  /** Whether it has joined a cluster, or another server has joined it. */
  readonly isMember: boolean;
  /** With `isNoSave`, the next start can replace the writes since the last save with Redis's files. */
  stop(isNoSave: boolean): Promise<void>;
}

/** Decides what the server does with Redis's files, and starts it. */
export async function startMember(setup: MemberSetup, launcher: Launcher): Promise<Member> {
  const { volume, translation, logger } = setup;
  const { clock } = volume.machine;
  volume.discardSave();
  const hasPrimary = translation.replication.primary !== null;
  if (hasPrimary && volume.hasIncompleteLoad) volume.discardLoad();
  prepareVolume(volume, hasPrimary, logger);
  const { stage, host: earlier } = volume.member;
  const host = earlier === undefined ? null : launcher.successorOf(earlier);
  const isMember = stage === 'member' || stage === 'joining';
  const isPrimary = !hasPrimary && (stage === 'alone' || stage === 'member');
  // A disk that is already full fails before the load begins.
  const fail = (error: unknown): never => {
    if (isPrimary && isDiskFull(error) && !volume.isLoaded && !volume.hasLostData) failLoad(error, volume);
    throw error;
  };
  const announced = isMember ? endpointsAt(host ?? 'localhost', translation) : undefined;
  const launch = await launcher.prepare(announced).catch(fail);
  const plan = isPrimary ? await planLoad(volume, translation, logger).catch(fail) : null;
  const hasOwnFiles = plan !== null || (isPrimary && stage === 'alone');
  const files = hasOwnFiles ? NO_CHANGED_FILES : await memberFiles(volume, translation, logger);
  if (stage === 'joining') volume.updateRecord({ names: translation.files });
  for (const mark of ['unchanged', 'nosave'] as const) volume.unmark(mark);
  const launched = await launch().catch(fail);
  const { server } = launched;
  const replicas = new ReplicaSet({ ...setup, ...launched, clock, host, files, usesTls: launcher.usesTls });
  const stop = async (isNoSave: boolean): Promise<void> => {
    const stoppedAtMs = clock.wallMs();
    replicas.stop();
    await server.stop();
    try {
      recordStop(setup, server.version, { stoppedAtMs, isNoSave });
    } catch (error) {
      logger.warn({}, `cannot record the stop: ${messageOf(error)}`);
    }
  };
  return { server, replicas, plan, isMember, stop };
}

/** Call this when the server has stopped. It began to stop at `stoppedAtMs`. */
function recordStop(
  { volume, logger }: MemberSetup,
  version: number,
  { stoppedAtMs, isNoSave }: { readonly stoppedAtMs: number; readonly isNoSave: boolean },
): void {
  if (!volume.isLoaded) return;
  const { record } = volume;
  if (record.version === version) return volume.mark('unchanged');
  volume.updateRecord({ stoppedAtMs });
  if (isNoSave) volume.mark('nosave');
  if (record.isWriteBack)
    logger.warn(
      {},
      'keys have changed since the last write-back or save: before you start Redis, run kvraft redis-server --write-back again',
    );
}

/** One run of the server. */
export interface Run {
  readonly server: RunningServer;
  /** Opens the Redis ports, and loads the data. */
  open(): Promise<void>;
  /** Precedes a stop by a signal. */
  leave(signal: string): Promise<void>;
  stop(): Promise<void>;
}

/** Starts the first run, and returns one that delegates to the current run across restarts. */
export async function startRuns(
  start: (restart: MemberSetup['restart']) => Promise<Run>,
  onFatal: (error: Error) => void,
): Promise<Run> {
  let isStopping = false;
  const fail = (error: unknown): void =>
    onFatal(error instanceof Error ? error : new Error(messageOf(error)));
  /** Resolves when `run` is a started server again. */
  let restarted = Promise.resolve();
  const restart: MemberSetup['restart'] = (change) => {
    if (isStopping) return;
    const again = async (): Promise<void> => {
      await run.stop();
      await change();
      run = await start(restart);
      // A stop does not wait for this, because it can include a load.
      if (!isStopping) run.open().catch(fail);
    };
    restarted = again().catch(fail);
  };
  let run = await start(restart);
  return {
    get server() {
      return run.server;
    },
    open: () => run.open(),
    async leave(signal) {
      isStopping = true;
      await restarted;
      await run.leave(signal);
    },
    stop: () => run.stop(),
  };
}
