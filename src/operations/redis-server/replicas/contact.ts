/** The connections to other servers, with the credentials and the TLS of a Redis replica. */
import type { ConnectionOptions } from 'node:tls';
import { ReplyError } from '../../../api/collections/commands.ts';
import { decodeUtf8, encodeUtf8 } from '../../../base/byte-strings.ts';
import { silentLogger, type Logger } from '../../../base/logger.ts';
import { withoutMapping } from '../../../base/loopback.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { TlsFiles } from '../../../common/tls/tls-files.ts';
import { RedisSocket } from '../../../migration/redis/redis-socket.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import type { ConfiguredAcl } from '../../../server/protocols/redis/acl/configured.ts';
import type { Endpoint } from '../../../server/protocols/redis/cluster-view.ts';
import { CONTACT_OPTION } from '../../../server/protocols/redis/replication.ts';
import { failureOf, outgoingTlsFiles, outgoingTlsOptions, type Failure } from '../outgoing.ts';
import type { Translation } from '../translate.ts';
import type { Contact, ReplicaNetwork } from '../../../server/members/replicaof/local-member.ts';
import type { Exchanges } from '../../../server/members/replicaof/messages.ts';
import type { ClusterConfig } from '../../../server/config/config.ts';
import { askPeerWith } from '../../admin/peer-port.ts';
import { openClusterKeys, openSecret } from '../../../server/security/cluster-secret.ts';
import { usesTls } from './own-address.ts';

/** A request can make the other server connect back, which has the shorter limit. */
const TIMEOUT_MS = 5_000;
const REACH_MS_MAX = 2_000;

export interface Credentials {
  readonly user: string;
  readonly password: string;
  readonly tls: Required<TlsFiles> | null;
  readonly tlsOptions: () => ConnectionOptions | null;
}

/** A primary has no `masterauth`, but usually the same password as its replicas. */
export function credentialsOf(translation: Translation, acl: Pick<ConfiguredAcl, 'password'>): Credentials {
  const { replication } = translation;
  const tls = usesTls(translation) && translation.tls.ca !== '' ? outgoingTlsFiles(translation) : null;
  return {
    get user() {
      return replication.user;
    },
    get password() {
      return replication.password || (replication.replicaof === '' ? acl.password : '');
    },
    tls,
    // The server watches the same files for its peer connections, and logs what happens to them.
    tlsOptions: tls === null ? () => null : outgoingTlsOptions(tls, nodeClock, silentLogger),
  };
}

const socketTo = (
  target: Endpoint,
  { user, password, tlsOptions }: Credentials,
  timeoutMs: number,
): RedisSocket =>
  new RedisSocket({
    ...{ ...target, kind: 'Redis', address: addressText(target), timeoutMs },
    ...{ username: user, password, tls: tlsOptions() },
  });

function explainReply(reply: string, { user, password }: Credentials): string {
  if (/^(WRONGPASS|ERR invalid password)/.test(reply))
    return `it rejects masterauth for the user ${user || 'default'}: correct masterauth or masteruser, or if you are changing that password, restart the server without replicaof with it`;
  if (reply.startsWith('NOAUTH') && password === '') return 'it requires a password: set masterauth';
  if (/^ERR (Unrecognized REPLCONF option|unknown command)/.test(reply))
    return 'it runs Redis or an earlier version of kvraft: change its image too';
  if (reply.startsWith('LOADING')) return 'it is loading its data';
  if (/^NOPERM .*'replconf'/.test(reply))
    return `the user ${user || 'default'} is not allowed to run REPLCONF there: give it +replconf, or correct masteruser`;
  return reply.replace(/^(ERR|NOPERM) /, '');
}

function explain({ kind, message }: Failure, credentials: Credentials): string {
  if (kind === 'reply') return explainReply(message, credentials);
  if (kind === 'unreachable')
    return `it cannot be reached (${message}): check that it is running, and that the address and the port are open to this server`;
  if (kind === 'other') return message;
  return `${message}: if this lasts, check ${credentials.tls === null ? 'whether that port needs tls-replication yes' : 'the certificates, and that the port uses TLS'}`;
}

/** Whether the other server is probably down or starting. */
const isAbsent = ({ kind, message }: Failure): boolean =>
  kind === 'reply'
    ? /^(LOADING|ERR it is restarting)/.test(message)
    : ['unreachable', 'reset', 'closed'].includes(kind);

const isDenial = ({ kind, message }: Failure): boolean => kind === 'reply' && message.startsWith('NOPERM');

export async function connect(target: Endpoint, credentials: Credentials): Promise<Contact> {
  const socket = socketTo(target, credentials, TIMEOUT_MS);
  const fail = (error: unknown): never => {
    socket.close();
    const failure = failureOf(error);
    throw new KvraftError(
      isDenial(failure) ? 'PERMISSION_DENIED' : 'UNREACHABLE',
      explain(failure, credentials),
      {
        cause: error,
        retryable: isAbsent(failure),
      },
    );
  };
  const exchange = async <Name extends keyof Exchanges>(ask: Name, request: Exchanges[Name][0]) => {
    const [reply] = await socket.ask([
      ['REPLCONF', CONTACT_OPTION, encodeUtf8(JSON.stringify({ ask, ...request }))],
    ]);
    if (reply instanceof ReplyError) throw reply;
    return JSON.parse(decodeUtf8(reply as string)) as Exchanges[Name][1];
  };
  await socket.logIn(null).catch(fail);
  return {
    localHost: withoutMapping(socket.localHost),
    ask: (name, request) => exchange(name, request).catch(fail),
    [Symbol.dispose]: () => socket.close(),
  };
}

/** Returns the reason why a Redis port gives no reply at all, or null. */
async function whyUnreachable(target: Endpoint, credentials: Credentials): Promise<string | null> {
  const socket = socketTo(target, credentials, REACH_MS_MAX);
  return socket
    .ask([['PING']])
    .then(
      () => null,
      (error: unknown) => failureOf(error).message,
    )
    .finally(() => socket.close());
}

export async function networkOf(
  config: ClusterConfig,
  credentials: Credentials,
  logger: Logger,
): Promise<ReplicaNetwork> {
  const keys = await openClusterKeys(config, logger);
  const askPeer: ReplicaNetwork['askPeer'] = (address, request, text) => {
    const secret =
      text === undefined
        ? keys.secret
        : openSecret({ file: null, text, source: 'the invitation', isRequired: true });
    return askPeerWith({ ...keys, secret })(address, request);
  };
  return {
    connect: (target) => connect(target, credentials),
    whyUnreachable: (target) => whyUnreachable(target, credentials),
    askPeer,
    askSelf: (request) => askPeer({ host: 'localhost', port: config.servers[0]?.logPort ?? 0 }, request),
  };
}
