import { existsSync, mkdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { invalid, KvraftError, messageOf } from '../../common/errors.ts';
import { refuseMovedData } from '../../server/members/moved-data.ts';
import { PRIVATE_FILE, PRIVATE_DIRECTORY } from '../../base/private-files.ts';
import { parseAddress, type ServerAddress } from '../../client/address.ts';
import { TLS_ADVICE } from '../../client/link.ts';
import { addressText, type ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import type { ServerInput } from '../../server/config/input.ts';
import type { Environment } from '../../server/config/fields.ts';
import { serverDirectory, parseConfig, type ClusterConfig } from '../../server/config/config.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { entryAt, type JoinAnswer } from '../../server/members/join.ts';
import { requestIdentity } from '../../server/members/joiner/admission.ts';
import { lastEndpoints } from '../../server/members/known-addresses.ts';
import type { JoinConfig } from '../../server/members/shared-settings.ts';
import { saveConfig } from '../../server/config/generated-config.ts';
import { withCurrentMembers } from '../../server/members/cluster-record.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import type { Credentials } from '../../client/credentials.ts';
import { poll } from '../../base/retry.ts';
import { JOINED_FILE } from '../config/layout.ts';
import { attemptAt, explainRefusal, SERVER_TLS } from '../admin/refusals.ts';
import { ClientPorts } from '../admin/client-ports.ts';
import { askPeerWith, isUnwelcome } from '../admin/peer-port.ts';
import type { Source } from './launch.ts';
import { secretLogin } from '../../replication/net/cluster-secret.ts';

const ASK_MS_MAX = 3_000;
/** How long to keep retrying, since the cluster may be electing a leader. */
const JOIN_TIMEOUT_MS = 10_000;
const ASK_EVERY_MS = 200;

/** Returns the credentials for a client port. */
type FindLogin = (address: ServerAddress) => Promise<Credentials | null>;

/** A placeholder configuration that contains only the settings from this machine's environment. */
const ownConfig = (serverId: number, environment: Environment): ClusterConfig =>
  parseConfig(
    JSON.stringify({ servers: [{ id: serverId, clientPort: 1, logPort: 2 }] } satisfies JoinConfig),
    'the environment',
    { environment },
  );

/** The configuration that this server received when it joined a cluster, or null if it never did. */
export function joinedConfig(serverId: number, environment: Environment): ClusterConfig | null {
  const directory = serverDirectory(ownConfig(serverId, environment), serverId);
  refuseMovedData(directory);
  const file = join(directory, JOINED_FILE);
  // The name has no directory, because relative paths refer to the working directory.
  return existsSync(file) ? parseConfig(readJoined(file), JOINED_FILE, { environment }) : null;
}

/** A failed write of version 0.5.0 or earlier has left an empty file. */
function readJoined(file: string): string {
  const text = readFileSync(file, 'utf8');
  if (text !== '') return text;
  throw new KvraftError(
    'INVALID_CONFIG',
    `${file} is empty: start this server once with --join and the address of a running server`,
  );
}

/** Saves the configuration. If an older copy is left, returns a warning instead of throwing, so that a server starts on a full disk. */
function saveJoined(file: string, config: JoinConfig): Pick<Source, 'warning'> {
  try {
    saveConfig(file, `${JSON.stringify(config, null, 2)}\n`, PRIVATE_FILE);
    return {};
  } catch (error) {
    if ((statSync(file, { throwIfNoEntry: false })?.size ?? 0) === 0) throw error;
    return {
      warning: `cannot update the cached cluster configuration until the next start: ${messageOf(error)}`,
    };
  }
}

/** If this server has joined a cluster before, returns the address of another member that it last knew. Otherwise returns null. */
export function joinedBefore(serverId: number, environment: Environment): string | null {
  const config = joinedConfig(serverId, environment);
  const other = config && withCurrentMembers(config, serverId).servers.find(({ id }) => id !== serverId);
  return other == null ? null : addressText({ host: other.hostname, port: other.logPort });
}

/**
 * Fetches the server addresses and shared settings from a running cluster, for a server without a
 * configuration file. `target` is the ClientPort or LogPort of any member. The data directory and the TLS
 * files come from the local environment.
 */
export async function joinCluster(
  serverId: number,
  target: string,
  environment: Environment,
  findLogin: FindLogin,
): Promise<Source<ClusterConfig>> {
  const address = parseAddress(target);
  const parse = (received: JoinConfig): ClusterConfig =>
    parseConfig(JSON.stringify(received), `the configuration received from ${target}`, { environment });
  const own = ownConfig(serverId, environment);
  const directory = serverDirectory(own, serverId);
  refuseMovedData(directory);
  const file = join(directory, JOINED_FILE);
  const withOwnAddress = ({ servers, ...shared }: JoinConfig): ClusterConfig => {
    // A server that is being moved may restart at its old address. The address that the cluster reports is
    // for the new machine.
    const place = lastEndpoints(nodeVfs, directory);
    const others = servers.filter((server) => (server as ServerInput).id !== serverId);
    return parse({ ...shared, servers: place === null ? servers : [...others, entryAt(serverId, place)] });
  };
  try {
    const answer = await fetchSettings(address, await openClusterKeys(own), serverId, findLogin);
    mkdirSync(directory, { recursive: true, mode: PRIVATE_DIRECTORY });
    return {
      ...saveJoined(file, answer.config),
      serverId,
      config: withOwnAddress(answer.config),
      joins: answer,
    };
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    const isAnonymous = error.code === 'UNAUTHENTICATED';
    if ((error.retryable || isAnonymous) && existsSync(file)) {
      const received = JSON.parse(readJoined(file)) as JoinConfig;
      const warning = `starting with the cached cluster configuration: ${error.message}`;
      return { serverId, config: withOwnAddress(received), warning };
    }
    if (isAnonymous) throw withLogPortHint(target, error);
    throw await explainRefusal(error, attemptAt([address], own.tls, SERVER_TLS));
  }
}

/** Suggests the LogPort, which needs no user because servers authenticate with the cluster secret. */
const withLogPortHint = (target: string, { code, message }: KvraftError): KvraftError =>
  new KvraftError(
    code,
    `${target}: ${message}. Alternatively, pass a server's LogPort to --join, which requires only the cluster secret`,
  );

/** A server takes its TLS files from the environment, not from the options of a client. */
const withServerTlsAdvice = ({ code, message, retryable }: KvraftError): KvraftError =>
  new KvraftError(code, message.replace(TLS_ADVICE, SERVER_TLS), { retryable });

type Expected = Extract<JoinAnswer, { state: 'expected' }>;

/** Retries the join request until the cluster expects this server. */
async function fetchSettings(
  target: ServerAddress,
  keys: ClusterKeys,
  server: number,
  findLogin: FindLogin,
): Promise<Expected> {
  let reason = '';
  const check = async (): Promise<Expected | false> => {
    const answer = await ask(target, keys, server, findLogin);
    if (answer.state === 'expected') return answer;
    if (answer.state === 'refused') throw invalid(answer.reason);
    ({ reason } = answer);
    return false;
  };
  const expected = await poll(check, { delayMs: ASK_EVERY_MS, timeoutMs: JOIN_TIMEOUT_MS });
  if (expected === undefined) throw new KvraftError('TIMEOUT', reason, { retryable: true });
  return expected;
}

async function ask(
  target: ServerAddress,
  keys: ClusterKeys,
  server: number,
  findLogin: FindLogin,
): Promise<JoinAnswer> {
  const askAt = (address: ServerAddress): Promise<JoinAnswer> =>
    requestIdentity((request) => askPeerWith(keys, ASK_MS_MAX)(address, request), server);
  try {
    return await askAt(target);
  } catch (error) {
    if (error instanceof KvraftError && error.code === 'UNSUPPORTED_VERSION') throw error;
    // The target is a LogPort, so retrying it as a client port would not help.
    if (isUnwelcome(error)) throw error;
    // Users usually know a server by its ClientPort. Look up its LogPort there.
    const credentials = (await findLogin(target)) ?? secretLogin(keys.secret);
    const { status, members } = await new ClientPorts({ addresses: [target], tls: keys.tls, credentials })
      .describe(target)
      .catch((cause: unknown) => {
        throw cause instanceof KvraftError ? withServerTlsAdvice(cause) : cause;
      });
    const member = members.servers.find(({ id }) => id === status.id);
    if (member === undefined) throw error;
    return askAt({ host: member.hostname, port: member.logPort });
  }
}
