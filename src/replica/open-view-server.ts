import { ViewMachine } from '../primary-backup/view-machine.ts';
import { serverOf } from '../raft/types.ts';
import { namespaces } from '../store/store.ts';
import { ViewServer, ViewServerTransport } from './view-server.ts';
import { VIEW_SERVER_IDS_FROM } from './view-server-ids.ts';
import { openReplica, type OpenReplica, type OpenReplicaOptions } from './open-replica.ts';
import type { PrimaryBackupTimings } from './open-primary-backup.ts';

const STATE_KEY = `${namespaces.machine}views`;

export interface OpenViewServerOptions extends Omit<OpenReplicaOptions<ViewMachine>, 'makeMachine'> {
  readonly timings: PrimaryBackupTimings;
}

export interface OpenViewServer extends OpenReplica<ViewMachine> {
  readonly viewServer: ViewServer;
}

/** Recovers a monitor from its data directory. `serverId` and `servers` are the monitors' ids in the transport. */
export function openViewServer(setup: OpenViewServerOptions): OpenViewServer {
  const transport = new ViewServerTransport(setup.transport, (id) => serverOf(id) >= VIEW_SERVER_IDS_FROM);
  const open = openReplica({
    ...setup,
    transport,
    makeMachine: (storage) => new ViewMachine(storage, STATE_KEY),
  });
  const { clock, prng, logger, timings } = setup;
  const { replica, machine } = open;
  return {
    ...open,
    viewServer: new ViewServer({ replica, machine, transport, clock, prng, logger, timings }),
  };
}
