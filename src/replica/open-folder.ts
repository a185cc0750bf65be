import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import type { Prng } from '../base/prng.ts';
import type { Transport } from '../net/transport.ts';
import type { InitialLog } from '../raft/config.ts';
import { NO_MEMBER } from '../raft/types.ts';
import type { StateStorage, Store } from '../store/store.ts';
import type { RecoveredLog, Wal } from '../wal/wal-types.ts';
import { openWal } from '../wal/wal.ts';
import type { Vfs } from '../wal/vfs.ts';
import { releaseNeeded } from './cluster-release.ts';
import { DiskSpace } from './disk-space.ts';
import { Identity, type EngineName } from './members/identity.ts';
import { assertOptions, type ReplicaOptions } from './options.ts';
import type { ConfiguredAddresses } from './members/address-book.ts';
import type { StateMachine } from '../base/state-machine.ts';

/** What the machine answers. */
export type ResultOf<Machine extends StateMachine> = ReturnType<Machine['apply']>;

/** What a replica of any engine is opened with. */
export interface ReplicaSetup<Machine extends StateMachine> {
  readonly serverId: number;
  /** The server ids of the configuration; they found the cluster when the folder is new. */
  readonly servers: readonly number[];
  /** Where they are; absent: nobody is told, and no command moves them. */
  readonly places?: ConfiguredAddresses;
  /** As of `IdentitySetup`. */
  readonly release?: number;
  /** The data folder of this server alone. */
  readonly folder: string;
  readonly vfs: Vfs;
  /** Opens the state in the given folder. */
  readonly openStore: (folder: string) => Store;
  readonly makeMachine: (storage: StateStorage) => Machine;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger;
  readonly options: ReplicaOptions;
  readonly segmentBytes: number;
  /** The disk failed, or the state contradicts itself: the process must end. */
  readonly onFatal: (error: Error) => void;
  /** Is given the state and the log, each once it is open: where something fails after that, they are still to be closed. */
  readonly onOpened?: (part: OpenPart) => void;
}

export interface OpenPart {
  close(done: (error: Error | null) => void): void;
}

export interface OpenFolder<Machine extends StateMachine> {
  readonly identity: Identity;
  readonly store: Store;
  readonly wal: Wal;
  readonly machine: Machine & StateMachine<ResultOf<Machine>>;
  readonly space: DiskSpace;
}

/**
 * Opens a data folder: identity, state, log, in this order, and checks that they belong together. Throws a
 * `KvraftError` that names what is wrong where they do not.
 */
export function openFolder<Machine extends StateMachine>(
  setup: Omit<ReplicaSetup<Machine>, 'transport'>,
  engine: EngineName,
): OpenFolder<Machine> & { readonly initial: Required<InitialLog> } {
  assertOptions(setup.options);
  const { serverId, servers, release, folder, vfs, clock, prng, logger, onFatal } = setup;
  const own = { serverId, foundingServers: servers, prng, ...(release !== undefined && { release }) };
  const identity = Identity.open(vfs, folder, own);
  identity.checkEngine(engine);
  const walFolder = `${folder}/log`;
  if (identity.logCreated && !(vfs.exists(walFolder) && vfs.list(walFolder).length > 0)) {
    throw new KvraftError('LOG_DAMAGED', `${walFolder} is gone: ${REMEDY}`);
  }
  const store = setup.openStore(`${folder}/state`);
  setup.onOpened?.(store);
  const space = new DiskSpace({ store, logger });
  const { wal, recovered } = openWal(
    vfs,
    walFolder,
    { segmentBytes: setup.segmentBytes, prng, clock },
    { onFatal, onSpace: (error) => (space.logError = error) },
  );
  setup.onOpened?.(wal);
  if (!identity.logCreated) identity.markLogCreated(engine);
  const machine = setup.makeMachine(store) as Machine & StateMachine<ResultOf<Machine>>;
  machine.load();
  store.beforeFreeze = (bytesMax) => machine.save(bytesMax);
  store.onFatal = onFatal;
  const initial = fitTogether(recovered, store, wal, logger);
  // A conflict may have taken back what raised it.
  identity.need(releaseNeeded(store, initial.entries));
  store.setLogDurable(initial.entries.at(-1)?.index ?? initial.baseIndex);
  return { identity, store, wal, machine, space, initial };
}

const REMEDY = 'restore it from a backup, or rebuild this server from the others';

/**
 * Fits log and state together. The state must lie within the log: one that is older than the log's first entry
 * leaves a gap, one that is newer than its last shows that the log lost entries that were durable once. The one
 * exception is a crash while a snapshot was installed, between the switch of the state and the new log.
 */
function fitTogether(recovered: RecoveredLog, store: Store, wal: Wal, logger: Logger): Required<InitialLog> {
  const { index, term, stampMs } = store.position;
  const { baseIndex, baseTerm, entries } = recovered;
  const lastIndex = entries.at(-1)?.index ?? baseIndex;
  if (index < baseIndex) {
    throw new KvraftError(
      'STORE_DAMAGED',
      `the state stands at index ${index}, the log begins at ${baseIndex + 1}: what lies between is lost; ${REMEDY}`,
    );
  }
  const termInLog = index === baseIndex ? baseTerm : entries[index - baseIndex - 1]?.term;
  const commitIndex = Math.max(recovered.hardState.commitIndex, index);
  if (termInLog === term) {
    const hardState = { ...recovered.hardState, commitIndex: Math.min(commitIndex, lastIndex) };
    return {
      hardState,
      baseIndex,
      baseTerm,
      entries,
      appliedIndex: index,
      appliedStampMs: stampMs,
    };
  }
  if (store.installedIndex !== index) {
    throw new KvraftError(
      'LOG_DAMAGED',
      `the state stands at index ${index} of term ${term}, the log ends at ${lastIndex} and does not hold it: ` +
        `the log lost entries that were durable; ${REMEDY}`,
    );
  }
  logger.info({ index }, 'finishing the installation of a snapshot');
  // The term of the snapshot may not have reached the disk: nobody was voted for in it then.
  const known = recovered.hardState.term >= term ? recovered.hardState : { term, votedFor: NO_MEMBER };
  const hardState = { ...known, commitIndex: index };
  wal.reset(index, term, hardState, () => undefined);
  return {
    hardState,
    baseIndex: index,
    baseTerm: term,
    entries: [],
    appliedIndex: index,
    appliedStampMs: stampMs,
  };
}
