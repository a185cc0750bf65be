/** Recovery of the data directories of servers and monitors that are not running. The caller holds the directory's lock. */
import { versionAfter } from '../../api/version-margin.ts';
import type { StateMachine } from '../../common/state-machine.ts';
import { NO_CONF } from '../../replication/raft/config.ts';
import type { EngineName } from '../../replication/replica/members/identity.ts';
import { foundingConf, Membership } from '../../replication/replica/members/membership.ts';
import {
  openDataDirectory,
  type OpenPart,
  type ReplicaSetup,
} from '../../replication/replica/open-data-directory.ts';
import { confOf } from '../../replication/replica/log-replay.ts';
import { lastPosition, type StoppedMember } from '../../replication/replica/recovery/new-cluster.ts';
import { recoverServer } from '../../replication/replica/recovery/recover-server.ts';
import type { KvStateMachine } from '../../state/machine.ts';
import { describeSurvivor, type Survivor } from './survivor.ts';

type DataSetup<Machine extends StateMachine> = Omit<ReplicaSetup<Machine>, 'transport'>;
type Opened<Machine extends StateMachine> = StoppedMember<Machine> &
  DataSetup<Machine> & { readonly engine: EngineName };

export type StoppedServer = Opened<KvStateMachine>;

/** Opens a data directory for the duration of `use`. */
export async function withStoppedMember<Machine extends StateMachine, Result>(
  setup: DataSetup<Machine>,
  engine: EngineName,
  use: (member: Opened<Machine>) => Promise<Result>,
): Promise<Result> {
  const parts: OpenPart[] = [];
  try {
    const opened = openDataDirectory({ ...setup, onOpened: (part) => parts.unshift(part) }, engine);
    return await use({ ...setup, ...opened, engine });
  } finally {
    for (const part of parts) await new Promise((resolve) => part.close(resolve));
  }
}

export function describeStopped(server: StoppedServer): Survivor {
  const { initial, store, identity, engine } = server;
  const { index: lastIndex, term: lastTerm, stampMs: lastStampMs } = lastPosition(server);
  const conf =
    initial.entries.map(confOf).findLast((each) => each !== null) ??
    new Membership(store).loadConf() ??
    (engine === 'raft' ? foundingConf(identity.foundingServers) : NO_CONF);
  return describeSurvivor(server, { ...initial.hardState, lastIndex, lastTerm, lastStampMs }, conf);
}

/** Makes the server the only member of a new cluster, or finishes an interrupted attempt. */
export async function recoverStopped(server: StoppedServer): Promise<void> {
  const { machine, identity, clock, logger } = server;
  const nextVersion = (stampMs: number): number => {
    const nowMs = clock.wallMs();
    return versionAfter(machine.version, machine.epochMs === null ? nowMs : machine.epochMs + stampMs, nowMs);
  };
  // This throws if no versions are left, which must happen before anything changes.
  if (!identity.isRecovering) nextVersion(lastPosition(server).stampMs);
  await recoverServer(server, (stampMs) => machine.recover(nextVersion(stampMs), stampMs));
  const { clusterId, recovery } = identity;
  logger.warn(
    { clusterId, formerClusterId: recovery?.formerClusterId },
    'recovered: this server is now the only member of a new cluster',
  );
}
