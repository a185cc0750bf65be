/** The listening TCP ports of this machine. */
import { readFileSync, statSync } from 'node:fs';
import { isTakenPort } from '../../base/listening-port.ts';
import { orNull } from '../../base/or-null.ts';
import type { ServerConfig } from '../../server/config/config.ts';
import { refused } from '../refused.ts';
import { argumentsOf, openFilesOf, processIds, unitOf } from './processes.ts';
import { runningServers } from './running-servers.ts';

const LISTENING = '0A';

interface Socket {
  readonly port: number;
  readonly uid: number;
  /** As it appears among the descriptors of a process. */
  readonly file: string;
}

const listeningSockets = (): Socket[] =>
  ['tcp', 'tcp6']
    .flatMap((name) => (orNull(() => readFileSync(`/proc/net/${name}`, 'utf8')) ?? '').split('\n'))
    .flatMap((line) => {
      const [, local = '', , state, , , , uid, , inode] = line.trim().split(/\s+/);
      const port = Number.parseInt(local.split(':')[1] ?? '', 16);
      return state === LISTENING ? { port, uid: Number(uid), file: `socket:[${inode}]` } : [];
    });

export function areListening(ports: readonly number[]): boolean {
  const sockets = listeningSockets();
  return ports.every((port) => sockets.some((socket) => socket.port === port));
}

export const portsOf = ({ logPort, listeners }: ServerConfig): number[] => [
  logPort,
  ...listeners.map(({ port }) => port),
];

/** Where the descriptors of a process are hidden, as from a dry run without root, its user decides. */
function holds(pid: number, { file, uid }: Socket): boolean {
  const files = openFilesOf(pid);
  return files.length > 0 ? files.includes(file) : orNull(() => statSync(`/proc/${pid}`).uid) === uid;
}

/** Refuses a server of which a port is in use, unless by one of the processes that it replaces. */
export async function checkPorts(server: ServerConfig, replaced: readonly number[]): Promise<void> {
  const sockets = listeningSockets();
  for (const port of portsOf(server)) {
    const own = sockets.filter((socket) => socket.port === port);
    // A replaced server that is still starting could take a free port during the probe, or fail because of it.
    const mayBeReplaced = replaced.some((pid) => own.length === 0 || own.some((each) => holds(pid, each)));
    if (mayBeReplaced || !(await isTakenPort({ port, host: server.bind }))) continue;
    const pid = processIds().find((each) => own.some(({ file }) => openFilesOf(each).includes(file)));
    throw refused(`port ${port} is in use${pid === undefined ? `: ${OTHER_PORT}` : holderText(pid)}`);
  }
}

const OTHER_PORT =
  'stop the program that uses it, or configure another port, as with --http-port of kvraft adopt or kvraft member replace';

function holderText(pid: number): string {
  const name = unitOf(pid) ?? `process ${pid}`;
  const server = runningServers().find((each) => each.pid === pid);
  const otherwise = 'to start without its data, first stop and disable it';
  if (server !== undefined)
    return ` by ${name}, a kvraft server with its data in ${server.dataDirectory}: to keep its data and users, install the bundles of kvraft adopt instead; ${otherwise}`;
  if (/\b(?:redis|valkey)-server\b/.test(argumentsOf(pid)[0] ?? ''))
    return ` by ${name}, which is Redis: to keep its data and password, run sudo kvraft install --redis, and then kvraft adopt; ${otherwise}`;
  return ` by ${name}: ${OTHER_PORT}`;
}
