/** The commands with which a client of a Sentinel logs in, subscribes, and describes itself. */
import { HELLO_CHANNEL } from '../../api/redis/hello-channel.ts';
import { DEFAULT_USER } from '../../api/access-change.ts';
import type { Reply } from '../../api/redis/reply.ts';
import { REDIS_VERSION } from '../../api/redis/request.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { withoutMapping } from '../../base/loopback.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { sha256Of } from '../../common/password-hash.ts';
import {
  HELLO_WITHOUT_LOGIN,
  loginHandlers,
  NO_PASSWORD,
  sessionHandlers,
  WRONG_PASSWORD,
} from '../../server/protocols/redis/commands/session.ts';
import { nameOf } from '../../server/protocols/redis/sentinel/addresses.ts';
import { error, push, verbatim } from '../../server/protocols/redis/wire/resp-replies.ts';
import { patternDenial } from '../../state/access/permissions.ts';
import { CHANNEL, matchesCheaply, PATTERN } from '../../state/redis/pubsub.ts';
import type { Client, Result } from './client.ts';
import type { Commands, Handler } from './command.ts';

const TOPICS_MAX = 128;
const TOPIC_BYTES_MAX = 256;

type Kind = typeof CHANNEL | typeof PATTERN;

/** As in Redis, a failure keeps the earlier login. */
function logIn(client: Client, given: string | null, password: string, succeed: () => Reply): Reply {
  const name = decodeUtf8(given ?? DEFAULT_USER);
  const user = client.sentinel.config.users.get(name);
  if (given === null && user?.acceptsAnyPassword === true) return NO_PASSWORD;
  const isValid =
    user?.isOn === true &&
    (user.acceptsAnyPassword || user.passwords.includes(sha256Of(decodeUtf8(password))));
  if (!isValid) return WRONG_PASSWORD;
  client.user = name;
  return succeed();
}

/** Returns the error for a topic that the user's rules do not allow, or null. A pattern must be one of theirs. */
function refuseTopic({ sentinel, user }: Client, kind: Kind, topics: readonly string[]): Reply {
  const rules = sentinel.config.users.get(user ?? '')?.rules ?? [];
  const allowed = rules.flatMap((rule) => (rule.startsWith('&') ? rule.slice(1) : []));
  const covers = (pattern: string, topic: string): boolean =>
    pattern === '*' || (kind === PATTERN ? pattern === topic : matchesCheaply(pattern, topic) === true);
  const denied = topics.find((topic) => !allowed.some((pattern) => covers(pattern, topic)));
  return denied === undefined ? null : error(`NOPERM ${patternDenial('channel', denied)}`);
}

const subscribe =
  (kind: Kind, word: string): Handler =>
  (client, [, ...args]): Result => {
    const refusal = refuseTopic(client, kind, args);
    if (refusal !== null) return refusal;
    const count = new Set([...client.topics[kind], ...args]).size;
    if (count > TOPICS_MAX || args.some(({ length }) => length > TOPIC_BYTES_MAX))
      return error(`ERR a Sentinel allows ${TOPICS_MAX} subscriptions of ${TOPIC_BYTES_MAX} bytes`);
    for (const topic of args) {
      client.topics[kind].add(topic);
      client.send(push([word, topic, client.subscriptions]));
    }
    return undefined;
  };

const unsubscribe =
  (kind: Kind, word: string): Handler =>
  (client, [, ...args]): Result => {
    const topics = args.length > 0 ? args : [...client.topics[kind]];
    for (const topic of topics) {
      client.topics[kind].delete(topic);
      client.send(push([word, topic, client.subscriptions]));
    }
    return topics.length === 0 ? push([word, null, client.subscriptions]) : undefined;
  };

function publish(client: Client, [, channel = '', message = '']: readonly string[]): Reply {
  if (channel !== HELLO_CHANNEL) return error('ERR Only HELLO messages are accepted by Sentinel instances.');
  const refusal = refuseTopic(client, CHANNEL, [channel]);
  if (refusal === null) for (const { peers } of client.sentinel.monitored.values()) peers.receive(message);
  return refusal ?? 1;
}

function lineOf(client: Client): string {
  const { id, socket, name, topics, resp } = client;
  const address = (host = '', port = 0): string => nameOf({ host: withoutMapping(host), port });
  const fields = {
    ...{ id, addr: address(socket.remoteAddress, socket.remotePort) },
    ...{ laddr: address(socket.localAddress, socket.localPort), name },
    age: Math.floor((nodeClock.monotonicMs() - client.sinceMs) / 1_000),
    ...{ flags: client.isSubscribed ? 'P' : 'N', db: 0, sub: topics[CHANNEL].size },
    ...{ psub: topics[PATTERN].size, user: client.userName, resp },
    ...{ 'lib-name': client.libraryName, 'lib-ver': client.libraryVersion },
  };
  return `${Object.entries(fields)
    .map((field) => field.join('='))
    .join(' ')}\n`;
}

export const connectionCommands: Commands = {
  ...sessionHandlers,
  ...loginHandlers<Client, Reply>({
    logIn,
    refuseHello: ({ user }) => (user === null ? HELLO_WITHOUT_LOGIN : null),
    identify: ({ id }) => [REDIS_VERSION, id, ['mode', 'sentinel']],
  }),
  subscribe: subscribe(CHANNEL, 'subscribe'),
  psubscribe: subscribe(PATTERN, 'psubscribe'),
  unsubscribe: unsubscribe(CHANNEL, 'unsubscribe'),
  punsubscribe: unsubscribe(PATTERN, 'punsubscribe'),
  publish: [3, publish],
  'client|info': (client) => verbatim(lineOf(client)),
  'client|list': [2, ({ sentinel }) => verbatim(Array.from(sentinel.clients, lineOf).join(''))],
};
