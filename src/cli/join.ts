import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { KvraftError } from '../base/errors.ts';
import { PRIVATE_FILE, PRIVATE_DIRECTORY } from '../base/private-files.ts';
import { parseAddress, type ServerAddress } from '../client/address.ts';
import { askAdmin, Unwelcome } from '../net/admin-client.ts';
import { addressText, type Address, type ClusterKeys } from '../net/tcp-sockets.ts';
import { serverAddress } from '../server/addresses.ts';
import type { ServerInput } from '../server/config-input.ts';
import type { Environment } from '../server/config-variables.ts';
import { dataFolder, parseConfig, type ClusterConfig } from '../server/config.ts';
import { openClusterKeys } from '../server/cluster-keys.ts';
import { entryAt, type JoinAnswer } from '../server/members/join.ts';
import { lastPlace } from '../server/members/known-addresses.ts';
import type { ToldConfig } from '../server/members/shared-settings.ts';
import type { NewIncarnation } from '../server/server.ts';
import { nodeVfs } from '../wal/node-vfs.ts';
import { askDescription } from './ask-description.ts';
import { findCredentials } from './client/credentials.ts';

/** What the cluster said, for a start at which nobody answers, or not without being told who asks. */
const FILE = 'joined.json';
const ASK_MS_MAX = 3_000;
/** The cluster may be about to elect a leader. */
const PATIENCE_MS = 10_000;
const ASK_EVERY_MS = 200;

export interface JoinedCluster {
  readonly config: ClusterConfig;
  /** Null where the cluster did not answer: then the server has joined before. */
  readonly joins: NewIncarnation | null;
  /** Why it did not; empty where it did. */
  readonly silence: string;
}

/** With nothing but what this machine says. */
const ownConfig = (serverId: number, environment: Environment): ClusterConfig =>
  parseConfig(
    JSON.stringify({ servers: [{ id: serverId, clientPort: 1, logPort: 2 }] } satisfies ToldConfig),
    'the environment',
    { environment },
  );

/** By which server one that has joined from this machine before finds its cluster again; null: it has not. */
export function joinedBefore(serverId: number, environment: Environment): string | null {
  const file = join(dataFolder(ownConfig(serverId, environment), serverId), FILE);
  if (!existsSync(file)) return null;
  const { servers } = parseConfig(readFileSync(file, 'utf8'), file, { environment });
  const other = servers.find(({ id }) => id !== serverId);
  return other === undefined ? null : addressText({ host: other.hostname, port: other.logPort });
}

/**
 * Gets from a cluster what a server needs that has no configuration: where all servers are, and what they agree on. `target` is
 * any server, by its ClientPort or its LogPort. Where the data is, and the files for TLS, is up to this machine: its environment says it.
 */
export async function joinCluster(
  serverId: number,
  target: string,
  environment: Environment,
): Promise<JoinedCluster> {
  const address = parseAddress(target);
  const parse = (told: ToldConfig): ClusterConfig =>
    parseConfig(JSON.stringify(told), `what ${target} says`, { environment });
  const own = ownConfig(serverId, environment);
  const folder = dataFolder(own, serverId);
  const file = join(folder, FILE);
  const withOwnPlace = ({ servers, ...shared }: ToldConfig): ClusterConfig => {
    // A server that moves may be started once more at its old place: the cluster's word is for the next one.
    const place = lastPlace(nodeVfs, folder);
    const others = servers.filter((server) => (server as ServerInput).id !== serverId);
    return parse({ ...shared, servers: place === null ? servers : [...others, entryAt(serverId, place)] });
  };
  try {
    const answer = await askToJoin(address, await openClusterKeys(own), serverId);
    mkdirSync(folder, { recursive: true, mode: PRIVATE_DIRECTORY });
    writeFileSync(file, `${JSON.stringify(answer.config, null, 2)}\n`, { mode: PRIVATE_FILE });
    return { config: withOwnPlace(answer.config), joins: answer, silence: '' };
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    const isStranger = error.code === 'UNAUTHENTICATED';
    if ((error.retryable || isStranger) && existsSync(file)) {
      const told = JSON.parse(readFileSync(file, 'utf8')) as ToldConfig;
      return { config: withOwnPlace(told), joins: null, silence: error.message };
    }
    throw isStranger ? strangerAt(target, error) : error;
  }
}

/** The LogPort asks for no user: servers know one another by the secret. */
const strangerAt = (target: string, { code, message }: KvraftError): KvraftError =>
  new KvraftError(
    code,
    `${target}: ${message}. Or name the LogPort of a server with --join: there the secret of the cluster is enough`,
  );

/** Most often that is why: a server that joins has no configuration that could name the file. */
const withoutSecret = ({ code, message, retryable }: Unwelcome): KvraftError =>
  new KvraftError(
    code,
    `${message}. A server that joins is told the file with the secret by KVRAFT_CLUSTER_SECRET_FILE`,
    { retryable },
  );

type Expected = Extract<JoinAnswer, { state: 'expected' }>;

/** Asks until the cluster expects the server. */
async function askToJoin(target: ServerAddress, keys: ClusterKeys, server: number): Promise<Expected> {
  const endMs = performance.now() + PATIENCE_MS;
  for (;;) {
    const answer = await ask(target, keys, { ask: 'join', server });
    if (answer.state === 'expected') return answer;
    if (answer.state === 'refused') throw new KvraftError('INVALID_ARGUMENT', answer.reason);
    if (performance.now() > endMs) throw new KvraftError('TIMEOUT', answer.reason, { retryable: true });
    await sleep(ASK_EVERY_MS);
  }
}

async function ask(target: ServerAddress, keys: ClusterKeys, request: object): Promise<JoinAnswer> {
  try {
    return await askServer({ ...target, ...keys }, request);
  } catch (error) {
    if (error instanceof KvraftError && error.code === 'UNSUPPORTED_VERSION') throw error;
    // It is a LogPort: nobody there says more to clients.
    if (error instanceof Unwelcome) throw keys.secret === null ? withoutSecret(error) : error;
    // Most people know a server by its ClientPort: there it says where its LogPort is.
    const credentials = await findCredentials([target], process.env);
    const { status, members } = await askDescription(target, keys.tls, credentials);
    const server = members.servers.find(({ id }) => id === status.id);
    if (server === undefined) throw error;
    return askServer(serverAddress(server, keys), request);
  }
}

async function askServer(address: Address, request: object): Promise<JoinAnswer> {
  const answer = (await askAdmin({ ...address, timeoutMs: ASK_MS_MAX }, request)) as
    JoinAnswer | object | null;
  if (answer === null) return { state: 'not-yet', reason: 'the server is just starting' };
  if ('state' in answer) return answer;
  const message =
    'the server that was asked cannot have others join: its engine is primary-backup, or its version of kvraft is too old. ' +
    'Give the new server a configuration';
  throw new KvraftError('UNSUPPORTED_VERSION', message);
}
