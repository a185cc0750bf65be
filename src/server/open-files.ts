import { existsSync, readFileSync } from 'node:fs';
import { KvraftError } from '../base/errors.ts';
import { refusedPart } from '../listeners/admission.ts';
import { beyondMax } from '../protocols/http/http-listener.ts';
import { netLimits } from '../net/net-limits.ts';
import type { ClusterConfig } from './config.ts';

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
const THREAD_MAX = 20;
const CLIENTS_MIN = 64;
const FILES_MIN = OWN_MAX + CLIENTS_MIN;

const LIMITS = '/proc/self/limits';
const REMEDY = 'raise that limit (`ulimit -n`, `LimitNOFILE=` of systemd, `--ulimit nofile=` of Docker)';

/** How many files and sockets this process may have open: Node has raised that as far as the system lets it. */
export function openFilesMax(): number {
  const limits = existsSync(LIMITS) ? readFileSync(LIMITS, 'latin1') : '';
  return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Infinity);
}

/** Throws `INVALID_CONFIG` where a server has no room for itself and a few clients. */
export function checkOpenFiles(filesMax = openFilesMax()): void {
  if (filesMax >= FILES_MIN) return;
  const message = `this process may open only ${filesMax} files and sockets, a server needs ${FILES_MIN}: ${REMEDY}`;
  throw new KvraftError('INVALID_CONFIG', message);
}

/** How many clients may be connected, and what the log says when there are more. */
export interface ClientRoom {
  readonly connectionsMax: number;
  readonly fullMessage: string;
}

export function clientRoom(
  { connectionsMax: configured, clientThreads }: Pick<ClusterConfig, 'connectionsMax' | 'clientThreads'>,
  filesMax = openFilesMax(),
): ClientRoom {
  const left = Math.max(CLIENTS_MIN, filesMax - OWN_MAX - clientThreads * THREAD_MAX);
  const room = Math.floor(left / (1 + refusedPart));
  const connectionsMax = Math.min(configured, room);
  const why =
    room < configured
      ? `this process may open only ${filesMax} files and sockets: ${REMEDY}`
      : 'connectionsMax of the configuration allows no more';
  return { connectionsMax, fullMessage: `clients are refused: ${connectionsMax} are connected, and ${why}` };
}
