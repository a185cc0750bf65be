import assert from 'node:assert/strict';
import { promisify } from 'node:util';
import { silentLogger } from '#dist/base/logger.js';
import { limits } from '#dist/common/limits.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { OLDEST_RELEASE } from '#dist/common/releases.js';
import { MigratingMachine } from '#dist/state/frozen/migrating-machine.js';
import { checkAnyState } from '#dist/state/frozen/program.js';
import { checkValueFiles } from '#dist/state/saved/check-state.js';
import { loadSessions } from '#dist/state/sessions/session-storage.js';
import { loadHeader } from '#dist/state/saved/state-header.js';
import { ReplicatedMachine } from '#dist/server/library/replicated-machine.js';
import { ViewMachine } from '#dist/replication/primary-backup/view-machine.js';
import { decodeConfEntry } from '#dist/replication/raft/confchange/encoding.js';
import type { Entry } from '#dist/replication/raft/types.js';
import { decodeEntry } from '#dist/replication/replica/log/envelope.js';
import { AddressBook } from '#dist/replication/replica/members/address-book.js';
import type { EngineName } from '#dist/replication/replica/members/identity.js';
import { foundingConf, Membership } from '#dist/replication/replica/members/membership.js';
import { openDataDirectory } from '#dist/replication/replica/open/open-data-directory.js';
import { defaultReplicaOptions } from '#dist/replication/replica/options.js';
import type { StateMachine } from '#dist/common/state-machine.js';
import { SlicedCommands } from '#dist/replication/replica/log/sliced-commands.js';
import { randomPrng } from '#dist/base/random-prng.js';
import { openLmdbStore } from '#dist/storage/store/lmdb-backend.js';
import { namespaces, type StateStorage, type Store } from '#dist/storage/store/store.js';
import { VfsFiles } from '#dist/storage/store/vfs-files.js';
import { nodeVfs } from '#dist/storage/wal/node-vfs.js';
import { describeKeys, keyState, type KeyState } from './keys.ts';
import { Ledger } from './ledger.ts';
import { sha256 } from './shown.ts';

/** A data directory and the kind of process that wrote it. */
export interface DataFolder {
  readonly path: string;
  /** The ID among all peers, including monitors. */
  readonly serverId: number;
  readonly kind: 'server' | 'monitor' | 'library';
  readonly engine: EngineName;
}

/** The contents of a data directory, independent of its format. */
export interface FolderContents {
  /** The server's own state: its identity, term, vote and log. */
  readonly own: object;
  /** The replicated state after applying the whole log. */
  readonly replicated: object;
  /** The state of the key-value store, or null for other state machines. */
  readonly keys: KeyState | null;
}

/**
 * Opens a data directory as a server does, applies the log entries after the checkpoint, and returns the
 * contents. Opening modifies the directory, so pass a copy.
 */
export async function readFolder(folder: DataFolder): Promise<FolderContents> {
  const ledger = new Ledger();
  const { identity, store, wal, machine, initial } = openDataDirectory(
    {
      serverId: folder.serverId,
      servers: [folder.serverId],
      directory: folder.path,
      vfs: nodeVfs,
      openStore: (path) => openLmdbStore(path, { clock: nodeClock, prng: randomPrng() }),
      makeMachine: (storage) => machineOf(folder, storage, ledger),
      clock: nodeClock,
      prng: randomPrng(),
      logger: silentLogger,
      options: defaultReplicaOptions,
      segmentBytes: limits.segmentBytes,
      onFatal(error) {
        throw error;
      },
    },
    folder.engine,
  );
  try {
    const { hardState, appliedIndex, appliedStampMs } = initial;
    // A server applies only the entries after its state. The earlier ones must be readable too.
    const { baseIndex } = initial.stored;
    const entries = [...wal.entries.read(baseIndex + 1, initial.baseIndex + 1), ...initial.entries];
    const membership = new Membership(store);
    const addressBook = new AddressBook(store);
    const sliced = new SlicedCommands(store);
    for (const entry of entries.slice(appliedIndex - baseIndex)) {
      execute(entry, machine, { membership, addressBook }, sliced);
      if (machine.needsReload === true) await reload(machine, store);
    }
    const timeMs = entries.at(-1)?.stampMs ?? appliedStampMs;
    await save(machine, store);
    const keys = machine instanceof MigratingMachine ? await migratedKeys(machine, store, timeMs) : null;
    return {
      own: {
        member: identity.member,
        incarnation: identity.incarnation,
        clusterId: identity.clusterId,
        ...(identity.recovery !== null && { recovery: identity.recovery }),
        term: hardState.term,
        votedFor: hardState.votedFor,
        openings: wal.openings,
        stateIndex: appliedIndex,
        log: { after: baseIndex, entries: entries.length, sha256: digestOf(entries) },
      },
      replicated: {
        index: baseIndex + entries.length,
        cluster: describeCluster({ membership, addressBook }),
        ...(keys === null ? describeMachine(machine, ledger) : describeKeys(keys)),
      },
      keys,
    };
  } finally {
    await new Promise((resolve) => wal.close(resolve));
    await new Promise((resolve) => store.close(resolve));
  }
}

async function save(machine: StateMachine, { files }: Store): Promise<void> {
  machine.save(Infinity);
  // The history is written in the background, and the state check reads it from disk.
  if (files instanceof VfsFiles) await promisify(files.settle.bind(files))();
}

async function reload(machine: StateMachine, store: Store): Promise<void> {
  await save(machine, store);
  machine.load();
}

/** Today's code reads the state after the migration, which changes only its hash and the accounting of its sessions. */
async function migratedKeys(machine: MigratingMachine, store: Store, timeMs: number): Promise<KeyState> {
  const { release } = loadHeader(store);
  const { stateHash, savedStateHash } = checkAnyState(store);
  assert.equal(stateHash, savedStateHash);
  const storedSessions = loadSessions(checkValueFiles(store));
  // The checks open the history and the value files again, which closes them for the machine.
  machine.load();
  if (machine.isFrozen) {
    machine.upgrade(OLDEST_RELEASE, timeMs);
    await reload(machine, store);
  }
  return { ...keyState(machine, store, timeMs, release), stateHash, storedSessions };
}

/** The key under which monitors store the views. */
const VIEWS_KEY = `${namespaces.machine}views`;

function machineOf({ kind }: DataFolder, storage: StateStorage, ledger: Ledger): StateMachine {
  switch (kind) {
    case 'server':
      return new MigratingMachine(storage, { valueBytesMax: limits.valueBytesCeiling });
    case 'monitor':
      return new ViewMachine(storage, VIEWS_KEY);
    case 'library':
      return new ReplicatedMachine(storage, ledger);
  }
}

interface Cluster {
  readonly membership: Membership;
  readonly addressBook: AddressBook;
}

/** Applies a committed entry, as a replica does. */
function execute(
  entry: Entry,
  machine: StateMachine,
  { membership, addressBook }: Cluster,
  sliced: SlicedCommands,
): void {
  if (entry.type === 'conf-change') {
    const change = decodeConfEntry(entry.data);
    if (change !== null) membership.saveConf(change.conf);
    return;
  }
  const content = decodeEntry(entry.data);
  if (content.kind === 'proposals') {
    for (const [at, { command }] of content.proposals.entries())
      machine.apply(command, entry.stampMs, at === 0, entry.index);
  }
  const completed = content.kind === 'slice' ? sliced.take(content.slice) : null;
  if (completed !== null) machine.apply(completed.command, entry.stampMs, true, entry.index);
  if (content.kind !== 'record') return;
  const { record } = content;
  if (record.record === 'release') machine.upgrade?.(record.release, entry.stampMs);
  else if (record.record === 'servers') addressBook.apply(record);
  else if (membership.apply(record) && record.record === 'found')
    membership.saveConf(foundingConf(record.servers));
}

/** Describes the membership. It is empty for primary-backup, where the monitors track the members. */
const describeCluster = ({ membership, addressBook: { witnesses } }: Cluster): object => ({
  ...(witnesses.ids.length > 0 && { witnesses }),
  clusterId: membership.clusterId,
  founders: membership.foundingServers,
  members: membership.loadConf(),
  folders: [...new Set(membership.known)].map((member) => ({
    member,
    incarnation: membership.incarnationOf(member) ?? null,
    hasLeft: membership.hasLeft(member),
  })),
});

function describeMachine(machine: StateMachine, { lines }: Ledger): object {
  const stateHash = machine.stateHash();
  return machine instanceof ViewMachine ? { stateHash, views: machine.state } : { stateHash, lines };
}

const digestOf = (entries: readonly Entry[]): string =>
  sha256(
    ...entries.flatMap(({ index, term, type, stampMs, data }) => [
      JSON.stringify([index, term, type, stampMs, data.length]),
      data,
    ]),
  );
