/** Finds the servers that run on this Linux machine, whatever has started them. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { poll } from '../../base/retry.ts';
import { DEFAULT_CONFIG } from '../config/layout.ts';
import { argumentsOf, openFilesOf, pathFrom, processIds, unitOf, variablesOf } from './processes.ts';

const SERVER_COMMANDS = ['server', 'redis-server', 'dev', 'pod'];
/** The launcher sets the other variable for itself. */
const SETTING = /^KVRAFT_(?!SIGNALS_IGNORED$)/;
const DATA_FILE = /^(\/.*\/server-\d+)\/(?:log|state)\//;
const PROGRAM = /\bkvraft(?:\.js)?$/;
/** The wait for a starting server is limited, because a wrapper such as sudo looks like one for as long as it runs. */
const OPENING_MS_MAX = 20_000;
const POLL_MS = 50;

export interface LocalServer {
  readonly pid: number;
  /** The system service whose main work it is, such as `redis-server.service`. */
  readonly unit: string | null;
  /** The server's own directory, `server-<id>`. Like `configFile`, it leads through /proc for a server in a container. */
  readonly dataDirectory: string;
  /** Null if the server has generated its configuration, or has joined without one. */
  readonly configFile: string | null;
  /** Its KVRAFT_* variables. */
  readonly environment: Readonly<Record<string, string>>;
}

/** Root sees all servers, and any other user only that user's own. A server appears once it has opened its data. */
export const runningServers = (): LocalServer[] =>
  processIds().flatMap((pid) => {
    const words = argumentsOf(pid).slice(1);
    const at = words.findIndex((word) => SERVER_COMMANDS.includes(word));
    if (at < 0) return [];
    const [directory] = openFilesOf(pid).flatMap((file) => DATA_FILE.exec(file)?.[1] ?? []);
    if (directory === undefined) return [];
    const dataDirectory = pathFrom(pid, directory);
    if (!existsSync(`${dataDirectory}/identity.json`)) return [];
    const environment = Object.fromEntries(
      Object.entries(variablesOf(pid)).filter(([name]) => SETTING.test(name)),
    );
    const file = words[at] === 'server' ? pathFrom(pid, configOf(words.slice(at + 1), environment)) : null;
    const configFile = file !== null && existsSync(file) ? resolve(file) : null;
    return { pid, unit: unitOf(pid), dataDirectory, configFile, environment };
  });

/** Finds a running server. A server that has just been started gets time to open its data. */
export async function findServer(
  matches: (server: LocalServer) => boolean,
): Promise<LocalServer | undefined> {
  const check = (): LocalServer | null | false => {
    const servers = runningServers();
    const isStarting = (pid: number): boolean => runsServer(pid) && servers.every((each) => each.pid !== pid);
    return servers.find(matches) ?? (processIds().some(isStarting) ? false : null);
  };
  return (await poll(check, { delayMs: POLL_MS, timeoutMs: OPENING_MS_MAX })) ?? undefined;
}

const runsServer = (pid: number): boolean =>
  argumentsOf(pid).some(
    (word, at, words) => SERVER_COMMANDS.includes(word) && PROGRAM.test(words[at - 1] ?? ''),
  );

function configOf(args: readonly string[], environment: LocalServer['environment']): string {
  const named = args.flatMap((word, at) =>
    word === '--config' || word === '-c'
      ? (args[at + 1] ?? [])
      : (/^(?:--config=|-c)(.+)/.exec(word)?.[1] ?? []),
  );
  return (
    named.at(-1) ?? environment['KVRAFT_CONFIG'] ?? (environment['KVRAFT_IMAGE_CONFIG'] || DEFAULT_CONFIG)
  );
}
