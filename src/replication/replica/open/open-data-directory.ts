import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import { FailureLog } from '../../../common/failure-log.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Prng } from '../../../base/prng.ts';
import type { Transport } from '../../net/transport.ts';
import type { InitialLog } from '../../raft/config.ts';
import { NO_MEMBER, type Entry } from '../../raft/types.ts';
import type { StateStorage, Store } from '../../../storage/store/store.ts';
import type { RecoveredLog, Wal } from '../../../storage/wal/wal-types.ts';
import { openWal } from '../../../storage/wal/wal.ts';
import type { Vfs } from '../../../storage/wal/vfs.ts';
import { releaseNeeded } from '../members/cluster-release.ts';
import { DiskSpace } from '../space/disk-space.ts';
import { Verdicts } from '../integrity/verdicts.ts';
import { Identity, type EngineName } from '../members/identity.ts';
import { assertOptions, type ReplicaOptions } from '../options.ts';
import { holdsRecord } from '../log/envelope.ts';
import { StoredLog } from '../log/stored-log.ts';
import type { ConfiguredAddresses } from '../members/address-book.ts';
import type { StateMachine } from '../../../common/state-machine.ts';

/** The result type of a state machine's commands. */
export type ResultOf<Machine extends StateMachine> = ReturnType<Machine['apply']>;

/** The options for opening a replica of either engine. */
export interface ReplicaSetup<Machine extends StateMachine> {
  readonly serverId: number;
  /** The configured server ids, which bootstrap the cluster if the data directory is new. */
  readonly servers: readonly number[];
  /** The configured addresses. Without them, no addresses are announced and servers cannot be moved. */
  readonly addresses?: ConfiguredAddresses;
  /** See `IdentitySetup.release`. */
  readonly release?: number;
  /** The data directory, which only this server uses. */
  readonly directory: string;
  readonly vfs: Vfs;
  /** Opens the store in the given directory. */
  readonly openStore: (directory: string) => Store;
  readonly makeMachine: (storage: StateStorage) => Machine;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger;
  readonly options: ReplicaOptions;
  readonly segmentBytes: number;
  /** Called if the disk fails or the state is inconsistent. The process must exit. */
  readonly onFatal: (error: Error) => void;
  /** Receives the store and the log as each is opened, so that the caller can close them if a later step fails. */
  readonly onOpened?: (part: OpenPart) => void;
}

export interface OpenPart {
  close(done: (error: Error | null) => void): void;
}

export interface OpenDataDirectory<Machine extends StateMachine> {
  readonly identity: Identity;
  readonly verdicts: Verdicts;
  readonly store: Store;
  readonly wal: Wal;
  readonly storedLog: StoredLog;
  readonly machine: Machine & StateMachine<ResultOf<Machine>>;
  readonly space: DiskSpace;
}

/**
 * Opens the identity, the store and the log of a data directory, in this order, and checks that they are
 * consistent. Throws a `KvraftError` that describes the problem if they are not.
 */
export function openDataDirectory<Machine extends StateMachine>(
  setup: Omit<ReplicaSetup<Machine>, 'transport'>,
  engine: EngineName,
): OpenDataDirectory<Machine> & { readonly initial: Required<InitialLog> } {
  assertOptions(setup.options);
  const { serverId, servers, release, directory, vfs, clock, prng, logger, onFatal } = setup;
  const own = { serverId, foundingServers: servers, prng, ...(release !== undefined && { release }) };
  const identity = Identity.open(vfs, directory, own);
  identity.checkEngine(engine);
  const walDirectory = `${directory}/log`;
  if (identity.logCreated && !(vfs.exists(walDirectory) && vfs.list(walDirectory).length > 0)) {
    throw new KvraftError('LOG_DAMAGED', `${walDirectory} is missing or empty: ${REMEDY}`);
  }
  const store = setup.openStore(`${directory}/state`);
  setup.onOpened?.(store);
  const space = new DiskSpace({ store, logger });
  const { wal, recovered, selected } = openWal(
    vfs,
    walDirectory,
    { segmentBytes: setup.segmentBytes, prng, clock, selects: isChange },
    { onFatal, onSpace: (error) => (space.logError = error) },
  );
  setup.onOpened?.(wal);
  if (!identity.logCreated) identity.markLogCreated(engine);
  const machine = setup.makeMachine(store) as Machine & StateMachine<ResultOf<Machine>>;
  machine.load();
  store.beforeFreeze = (bytesMax) => machine.save(bytesMax);
  store.onFatal = onFatal;
  const { hardState, baseIndex, baseTerm, lastIndex } = fitTogether(recovered, store, wal, logger);
  const { index, term, stampMs } = store.position;
  const storedLog = new StoredLog(wal, FailureLog.of(logger, clock));
  // The log after the state can be far larger than the memory, so committed entries stay on disk until they are applied.
  const lastStored = Math.max(index, hardState.commitIndex - 1);
  const changes = selected.flatMap((at) =>
    at > index && at <= lastStored ? [...wal.entries.read(at, at + 1)] : [],
  );
  const initial = {
    hardState,
    baseIndex: lastStored,
    baseTerm: lastStored === index ? term : (wal.entries.termAt(lastStored) as number),
    appliedIndex: index,
    appliedStampMs: stampMs,
    entries: [...wal.entries.read(lastStored + 1, lastIndex + 1)],
    stored: { storage: storedLog, baseIndex, baseTerm, changes },
  };
  // A conflict may have truncated the entry that raised the required release.
  identity.need(releaseNeeded(store, unappliedChanges(initial)));
  store.setLogDurable(lastIndex);
  const verdicts = new Verdicts(setup, identity.incarnation);
  return { identity, verdicts, store, wal, storedLog, machine, space, initial };
}

/** The entries after the state that change the configuration or hold a record of the replica. */
export const unappliedChanges = ({ stored, entries }: Required<InitialLog>): Entry[] => [
  ...(stored.changes ?? []),
  ...entries.filter(isChange),
];

const isChange = (entry: Pick<Entry, 'type' | 'data'>): boolean =>
  entry.type === 'conf-change' || holdsRecord(entry);

const REMEDY = 'restore it from a backup, or rebuild this server from the others';

/**
 * Reconciles the log with the state, whose position must lie within the log. A state older than the log's
 * first entry leaves a gap; a state newer than its last entry shows that the log lost durable entries. The
 * only exception is a crash during a snapshot installation, after the state was switched and before the log
 * was reset.
 */
function fitTogether(recovered: RecoveredLog, store: Store, wal: Wal, logger: Logger): RecoveredLog {
  const { index, term } = store.position;
  const { baseIndex, baseTerm, lastIndex } = recovered;
  if (index < baseIndex) {
    throw new KvraftError(
      'STORE_DAMAGED',
      `the state is at index ${index}, but the log starts at ${baseIndex + 1}: the entries in between are lost; ${REMEDY}`,
    );
  }
  const termInLog = index === baseIndex ? baseTerm : wal.entries.termAt(index);
  const commitIndex = Math.max(recovered.hardState.commitIndex, index);
  if (termInLog === term) {
    const hardState = { ...recovered.hardState, commitIndex: Math.min(commitIndex, lastIndex) };
    return { ...recovered, hardState };
  }
  if (store.installedIndex !== index) {
    throw new KvraftError(
      'LOG_DAMAGED',
      `the state is at index ${index} of term ${term}, but the log ends at ${lastIndex} and does not contain that entry: ` +
        `the log lost entries that were durable; ${REMEDY}`,
    );
  }
  logger.info({ index }, 'finishing the installation of a snapshot');
  // The snapshot's term may not have reached the disk. In that case this server has not voted in it.
  const known = recovered.hardState.term >= term ? recovered.hardState : { term, votedFor: NO_MEMBER };
  const hardState = { ...known, commitIndex: index };
  wal.reset(index, term, hardState, () => undefined);
  return { hardState, baseIndex: index, baseTerm: term, lastIndex: index };
}
