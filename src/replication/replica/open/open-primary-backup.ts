import { PrimaryBackup } from '../../primary-backup/primary-backup.ts';
import { defaultTuning } from '../../raft/config.ts';
import { memberId, type MemberId } from '../../raft/types.ts';
import {
  openDataDirectory,
  type OpenDataDirectory,
  type ReplicaSetup,
  type ResultOf,
} from './open-data-directory.ts';
import { PrimaryBackupEngine } from '../engines/primary-backup-engine.ts';
import { Replica } from '../replica.ts';
import type { StateMachine } from '../../../common/state-machine.ts';

export interface PrimaryBackupTimings {
  /** The interval at which a server pings the view service. */
  readonly pingIntervalMs: number;
  /** The number of missed pings after which a server counts as dead. */
  readonly deadPings: number;
}

export interface OpenPrimaryBackupOptions<Machine extends StateMachine> extends ReplicaSetup<Machine> {
  /** The monitors that run the view service. */
  readonly viewServers: readonly MemberId[];
  readonly timings: PrimaryBackupTimings;
}

export interface OpenPrimaryBackup<Machine extends StateMachine> extends OpenDataDirectory<Machine> {
  readonly replica: Replica<ResultOf<Machine>, PrimaryBackupEngine>;
}

/** Recovers a server of the primary-backup engine from its data directory. Throws like `openDataDirectory`. */
export function openPrimaryBackup<Machine extends StateMachine>(
  setup: OpenPrimaryBackupOptions<Machine>,
): OpenPrimaryBackup<Machine> {
  const { options, timings } = setup;
  const { initial, ...opened } = openDataDirectory(setup, 'primary-backup');
  const { identity, wal } = opened;
  const { pingIntervalMs, deadPings } = timings;
  const ticks = (ms: number): number => Math.max(1, Math.ceil(ms / options.tickMs));
  const servers = setup.servers.map((server) => memberId(server, 0));
  const node = new PrimaryBackup({
    ...defaultTuning,
    incarnation: { server: identity.member, folder: identity.incarnation, boot: wal.openings },
    servers,
    initial,
    heartbeatTicks: ticks(options.heartbeatIntervalMs),
    unreachableTicks: ticks(pingIntervalMs * deadPings),
    uncommittedBytesMax: options.uncommittedBytesMax,
    appendBytesMax: options.appendBytesMax ?? defaultTuning.appendBytesMax,
  });
  const parts = { ...setup, ...opened, node, servers, pingIntervalMs };
  return { ...opened, replica: new Replica(parts, (loop) => new PrimaryBackupEngine(parts, loop)) };
}
