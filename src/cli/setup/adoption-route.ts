/** How `kvraft adopt` reaches the running cluster: as any other command, on this machine, or through a command on a server's machine. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { text } from 'node:stream/consumers';
import { shellWord } from '../../base/shell-word.ts';
import { KvraftError } from '../../common/errors.ts';
import { AdminClient } from '../../operations/admin/admin-client.ts';
import { singleFileOf } from '../../operations/config/layout.ts';
import { findServer, runningServers, type LocalServer } from '../../operations/install/running-servers.ts';
import { isOwnHost } from '../../base/own-host.ts';
import { refused } from '../../operations/refused.ts';
import { needsSecret, type AdoptionAnswer, type AdoptionMessage } from '../../operations/secure/adopt.ts';
import type { Environment } from '../../server/config/fields.ts';
import { secretOfEnvironment, type SecretConfig } from '../../server/config/secret.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { adminClientOf } from '../connection/admin.ts';
import { findConfig, namedContext, namesCluster } from '../connection/contexts.ts';
import { readCurrentConfig, type ServerOptions } from '../connection/servers.ts';

export type Route = (message: AdoptionMessage) => Promise<AdoptionAnswer>;

export interface RouteOptions extends ServerOptions {
  readonly via?: string;
}

const VIA_EXAMPLE = "--via 'ssh <host> sudo docker exec -i <container>'";

async function send(
  admin: AdminClient,
  secret: SecretConfig | null,
  { additions = [], ...request }: AdoptionMessage,
): Promise<AdoptionAnswer> {
  const survey = await admin.ask('cluster-adopt', request);
  for (const change of additions) await admin.ask('cluster-change', { change, isTrial: false });
  return {
    survey,
    secret: secret && (secret.file === null ? `${secret.text}\n` : readFileSync(secret.file, 'latin1')),
  };
}

const named =
  (options: ServerOptions): Route =>
  async (message) => {
    const file = findConfig(options, process.env);
    const secret =
      file === null ? secretOfEnvironment(process.env) : readCurrentConfig(file, process.env).secret;
    return send(await adminClientOf(options), secret, message);
  };

const anyLocalServer = (): Promise<LocalServer | undefined> => findServer(() => true);

/** The configuration of the cluster that runs on this machine. */
async function localConfig(): Promise<{ readonly file: string; readonly environment: Environment }> {
  const fileOf = ({ configFile, dataDirectory }: LocalServer): string =>
    configFile ?? singleFileOf(dirname(dataDirectory));
  const server = await anyLocalServer();
  const files = [...new Set(runningServers().map(fileOf))];
  if (server === undefined)
    throw refused(
      'no kvraft server is running on this machine: name the host of the running server first, or its cluster with --servers or --config. To replace a Redis, first run kvraft install --redis',
    );
  if (files.length > 1)
    throw refused(
      `several clusters are running on this machine: choose one of ${files.join(', ')} with --config, and if that is another machine, --via 'ssh <host> sudo'`,
    );
  if (server.dataDirectory.startsWith('/proc/'))
    throw refused(`the server runs in a container: add ${VIA_EXAMPLE}`);
  if (!existsSync(fileOf(server)))
    throw refused(
      'the server on this machine has no configuration file: name the host of one that has first, or upgrade and restart it',
    );
  return { file: fileOf(server), environment: server.environment };
}

const local: Route = async (message) => {
  const { file, environment } = await localConfig();
  const config = readCurrentConfig(file, environment);
  return send(new AdminClient(config, await openClusterKeys(config)), config.secret, message);
};

/** The other end of `relayed`. The current context is that of another cluster, if there is one. */
export async function relay(options: ServerOptions): Promise<void> {
  const route = namesCluster(options, process.env) ? named(options) : local;
  console.log(JSON.stringify(await route(JSON.parse(await text(process.stdin)) as AdoptionMessage)));
}

/** `via` is the beginning of a shell command, which runs the rest on a server's machine with access to its files. */
const relayed =
  (via: string, config?: string): Route =>
  async (message) => {
    const command = `${via} kvraft adopt --relay${config === undefined ? '' : ` --config ${shellWord(config)}`}`;
    const child = spawn(command, { shell: true });
    child.stdin.on('error', () => undefined).end(JSON.stringify(message));
    const [output, errors] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'close'),
    ]);
    // A login script can print lines of its own.
    const answer = output.trim().split('\n').at(-1) ?? '';
    if (child.exitCode === 0 && answer.startsWith('{')) return JSON.parse(answer) as AdoptionAnswer;
    const reason = errors.trim().replace(/^kvraft: /, '') || `it has ended with code ${child.exitCode}`;
    const advice = /not found|unknown command/.test(reason)
      ? '; install this version of kvraft there, where sudo finds it'
      : '';
    throw new KvraftError('INVALID_CONFIG', `${command}: ${reason}${advice}`);
  };

export async function routeTo(host: string | undefined, options: RouteOptions): Promise<Route> {
  if (options.via !== undefined) return relayed(options.via, options.config);
  const isHere = host === undefined || ((await isOwnHost(host)) && (await anyLocalServer()) !== undefined);
  const onMachine = isHere ? local : relayed(`ssh ${shellWord(host)} sudo`);
  if (!namesCluster(options, process.env) && namedContext(options, process.env) === null) return onMachine;
  let route = named(options);
  return async (message) => {
    const answer = await route(message);
    if (answer.secret !== null || !needsSecret(answer.survey)) return answer;
    // No server sends its secret to a client.
    route = onMachine;
    return route(message);
  };
}
