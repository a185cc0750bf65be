import { KvraftError } from '../../common/errors.ts';
import { refusedPart } from '../listeners/admission.ts';
import { excessConnectionsMax } from '../protocols/http/http-listener.ts';
import { netLimits } from '../../replication/net/net-limits.ts';
import type { ClusterConfig } from '../config/config.ts';
import { openFilesMax, RAISE_OPEN_FILES } from '../../common/process-limits.ts';

/*
 * Divides the process's limited file descriptors between the server and its clients. Clients never get the
 * descriptors that the server needs to create log segments, write its state and connect to other servers.
 */

/**
 * The descriptors reserved for the server: LogPort connections, HTTP health checks beyond the connection
 * limit, and 96 for the log, the store, the other servers and Node.js.
 */
const OWN_MAX = 96 + excessConnectionsMax + netLimits.pendingHandshakesMax + netLimits.adminConnectionsMax;
/** The descriptors of one client thread: for its event loop, and for each address of each port. */
const FILES_PER_THREAD = 20;
const FILES_MIN = OWN_MAX + 64;
/** The minimum number of descriptors that client threads must leave for connections. */
const CLIENTS_MIN = 16;

type Settings = Pick<ClusterConfig, 'connectionsMax' | 'clientThreads'>;

const ownFiles = ({ clientThreads }: Settings): number => OWN_MAX + clientThreads * FILES_PER_THREAD;

/** Throws `INVALID_CONFIG` if the open-file limit is too low for the server and a few clients. */
export function checkOpenFiles(settings: Settings, filesMax = openFilesMax()): void {
  const filesMin = Math.max(FILES_MIN, ownFiles(settings) + CLIENTS_MIN);
  if (filesMax >= filesMin) return;
  const message = `the open-file limit of this process is ${filesMax}, but a server needs ${filesMin}: ${RAISE_OPEN_FILES}`;
  throw new KvraftError('INVALID_CONFIG', message);
}

/** The effective connection limit, and the message to log when it is reached. */
export interface ClientCapacity {
  readonly connectionsMax: number;
  readonly fullMessage: string;
}

export function clientCapacity(settings: Settings, filesMax = openFilesMax()): ClientCapacity {
  const configured = settings.connectionsMax;
  const capacity = Math.floor((filesMax - ownFiles(settings)) / (1 + refusedPart));
  const connectionsMax = Math.min(configured, capacity);
  const why =
    capacity < configured
      ? `the open-file limit of this process is ${filesMax}: ${RAISE_OPEN_FILES}`
      : 'the connectionsMax setting allows no more';
  return { connectionsMax, fullMessage: `refusing new clients: ${connectionsMax} are connected, and ${why}` };
}
