import { KvraftError } from '../base/errors.ts';
import { refusedPart } from '../listeners/admission.ts';
import { beyondMax } from '../protocols/http/http-listener.ts';
import { netLimits } from '../net/net-limits.ts';
import type { ClusterConfig } from './config.ts';
import { openFilesMax } from './process-limits.ts';

/*
 * Files and sockets take descriptors, of which a process may have so many. Clients never get those that the server itself needs:
 * without them it could make no segment of its log, write no state to disk, and reach no other server.
 */

/**
 * What a server opens at most: for whoever calls at its LogPort, for whoever watches it by HTTP while it is full, and 96 for its log,
 * its state, the other servers and Node.
 */
const OWN_MAX = 96 + beyondMax + netLimits.pendingHandshakesMax + netLimits.adminConnectionsMax;
/** Of a thread for clients: for its event loop, and at each address of each port. */
const FILES_PER_THREAD = 20;
const FILES_MIN = OWN_MAX + 64;
/** What threads for clients must leave of those. */
const CLIENTS_MIN = 16;

type Settings = Pick<ClusterConfig, 'connectionsMax' | 'clientThreads'>;

const ownFiles = ({ clientThreads }: Settings): number => OWN_MAX + clientThreads * FILES_PER_THREAD;

const REMEDY = 'raise that limit (`ulimit -n`, `LimitNOFILE=` of systemd, `--ulimit nofile=` of Docker)';

/** Throws `INVALID_CONFIG` where a server has no room for itself and a few clients. */
export function checkOpenFiles(settings: Settings, filesMax = openFilesMax()): void {
  const filesMin = Math.max(FILES_MIN, ownFiles(settings) + CLIENTS_MIN);
  if (filesMax >= filesMin) return;
  const message = `this process may open only ${filesMax} files and sockets, a server needs ${filesMin}: ${REMEDY}`;
  throw new KvraftError('INVALID_CONFIG', message);
}

/** How many clients may be connected, and what the log says when there are more. */
export interface ClientCapacity {
  readonly connectionsMax: number;
  readonly fullMessage: string;
}

export function clientCapacity(settings: Settings, filesMax = openFilesMax()): ClientCapacity {
  const configured = settings.connectionsMax;
  const room = Math.floor((filesMax - ownFiles(settings)) / (1 + refusedPart));
  const connectionsMax = Math.min(configured, room);
  const why =
    room < configured
      ? `this process may open only ${filesMax} files and sockets: ${REMEDY}`
      : 'connectionsMax of the configuration allows no more';
  return { connectionsMax, fullMessage: `clients are refused: ${connectionsMax} are connected, and ${why}` };
}
