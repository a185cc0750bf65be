/** The commands with which a client of a Sentinel logs in, subscribes, and describes itself. */
import { DEFAULT_USER } from '../../api/access-change.ts';
import { map, OK, status, type Reply } from '../../api/redis/reply.ts';
import { REDIS_VERSION } from '../../api/redis/request.ts';
import { decodeUtf8, encodeUtf8 } from '../../base/byte-strings.ts';
import { withoutMapping } from '../../base/loopback.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { sha256Of } from '../../common/password-hash.ts';
import {
  HELLO_WITHOUT_LOGIN,
  invalidName,
  NO_PASSWORD,
  parseHello,
  WRONG_PASSWORD,
} from '../../server/protocols/redis/commands/connection.ts';
import { nameOf } from '../../server/protocols/redis/sentinel/addresses.ts';
import { error, push, SYNTAX_ERROR, verbatim } from '../../server/protocols/redis/wire/resp-replies.ts';
import { patternDenial } from '../../state/access/permissions.ts';
import { arityError } from '../../state/redis/arguments.ts';
import { CHANNEL, matchesCheaply, PATTERN } from '../../state/redis/pubsub.ts';
import type { Client, Result } from './client.ts';
import type { Call, Command, Commands } from './command.ts';
import { HELLO_CHANNEL } from './peers.ts';

const TOPICS_MAX = 128;
const TOPIC_BYTES_MAX = 256;

type Kind = typeof CHANNEL | typeof PATTERN;

/** As in Redis, a failure keeps the earlier login. */
function logIn({ sentinel, client }: Call, givenName: string, password: string): boolean {
  const name = decodeUtf8(givenName);
  const user = sentinel.config.users.get(name);
  const isValid =
    user?.isOn === true &&
    (user.acceptsAnyPassword || user.passwords.includes(sha256Of(decodeUtf8(password))));
  if (isValid) client.user = name;
  return isValid;
}

function auth(call: Call): Reply {
  const [first = '', second, ...more] = call.args;
  if (more.length > 0) return SYNTAX_ERROR;
  if (second === undefined && call.sentinel.config.users.get(DEFAULT_USER)?.acceptsAnyPassword === true)
    return NO_PASSWORD;
  return logIn(call, second === undefined ? DEFAULT_USER : first, second ?? first) ? OK : WRONG_PASSWORD;
}

function hello(call: Call): Reply {
  const { client } = call;
  const request = parseHello(client, call.args);
  if (request instanceof Error) return request;
  const { resp, name, login } = request;
  if (login !== null && !logIn(call, ...login)) return WRONG_PASSWORD;
  if (client.user === null) return HELLO_WITHOUT_LOGIN;
  Object.assign(client, { resp, name });
  const fields = { server: 'redis', version: REDIS_VERSION, proto: resp, id: client.id, mode: 'sentinel' };
  return map([...Object.entries(fields).flat(), 'modules', []]);
}

function ping({ client, args: [message, ...more] }: Call): Reply {
  if (more.length > 0) return arityError('ping');
  return client.subscriptions > 0 && client.resp === 2
    ? ['pong', message ?? '']
    : (message ?? status('PONG'));
}

/** Returns the error for a topic that the user's rules do not allow, or null. A pattern must be one of theirs. */
function refuseTopic({ sentinel, client }: Call, kind: Kind, topics: readonly string[]): Reply {
  const rules = sentinel.config.users.get(client.user ?? '')?.rules ?? [];
  const allowed = rules.flatMap((rule) => (rule.startsWith('&') ? rule.slice(1) : []));
  const covers = (pattern: string, topic: string): boolean =>
    pattern === '*' || (kind === PATTERN ? pattern === topic : matchesCheaply(pattern, topic) === true);
  const denied = topics.find((topic) => !allowed.some((pattern) => covers(pattern, topic)));
  return denied === undefined ? null : error(`NOPERM ${patternDenial('channel', denied)}`);
}

const subscribe = (kind: Kind, word: string): Command => [
  -2,
  (call): Result => {
    const { client, args } = call;
    const refusal = refuseTopic(call, kind, args);
    if (refusal !== null) return refusal;
    const count = new Set([...client.topics[kind], ...args]).size;
    if (count > TOPICS_MAX || args.some(({ length }) => length > TOPIC_BYTES_MAX))
      return error(`ERR a Sentinel allows ${TOPICS_MAX} subscriptions of ${TOPIC_BYTES_MAX} bytes`);
    for (const topic of args) {
      client.topics[kind].add(topic);
      client.send(push([word, topic, client.subscriptions]));
    }
    return undefined;
  },
];

const unsubscribe = (kind: Kind, word: string): Command => [
  -1,
  ({ client, args }): Result => {
    const topics = args.length > 0 ? args : [...client.topics[kind]];
    for (const topic of topics) {
      client.topics[kind].delete(topic);
      client.send(push([word, topic, client.subscriptions]));
    }
    return topics.length === 0 ? push([word, null, client.subscriptions]) : undefined;
  },
];

function publish(call: Call): Reply {
  const [channel = '', message = ''] = call.args;
  if (channel !== HELLO_CHANNEL) return error('ERR Only HELLO messages are accepted by Sentinel instances.');
  const refusal = refuseTopic(call, CHANNEL, [channel]);
  if (refusal === null) for (const { peers } of call.sentinel.monitored.values()) peers.receive(message);
  return refusal ?? 1;
}

function setName({ client, args: [name = ''] }: Call): Reply {
  const invalid = invalidName('Client names', name);
  if (invalid === null) client.name = name;
  return invalid ?? OK;
}

function setInfo({ client, args: [attribute = '', value = ''] }: Call): Reply {
  if (!/^lib-(name|ver)$/i.test(attribute)) return error(`ERR Unrecognized option '${attribute}'`);
  const invalid = invalidName(attribute, value);
  if (invalid === null)
    client[attribute.toLowerCase() === 'lib-name' ? 'libraryName' : 'libraryVersion'] = value;
  return invalid ?? OK;
}

function lineOf(client: Client): string {
  const { id, socket, name, topics, resp } = client;
  const address = (host = '', port = 0): string => nameOf({ host: withoutMapping(host), port });
  const fields = {
    ...{ id, addr: address(socket.remoteAddress, socket.remotePort) },
    ...{ laddr: address(socket.localAddress, socket.localPort), name },
    age: Math.floor((nodeClock.monotonicMs() - client.sinceMs) / 1_000),
    ...{ flags: client.subscriptions > 0 ? 'P' : 'N', db: 0, sub: topics[CHANNEL].size },
    ...{ psub: topics[PATTERN].size, user: encodeUtf8(client.user ?? DEFAULT_USER), resp },
    ...{ 'lib-name': client.libraryName, 'lib-ver': client.libraryVersion },
  };
  return `${Object.entries(fields)
    .map((field) => field.join('='))
    .join(' ')}\n`;
}

export const connectionCommands: Commands = {
  auth: [-2, auth],
  hello: [-1, hello],
  ping: [-1, ping],
  quit: [-1, ({ client }) => ((client.isQuitting = true), OK)],
  subscribe: subscribe(CHANNEL, 'subscribe'),
  psubscribe: subscribe(PATTERN, 'psubscribe'),
  unsubscribe: unsubscribe(CHANNEL, 'unsubscribe'),
  punsubscribe: unsubscribe(PATTERN, 'punsubscribe'),
  publish: [3, publish],
  'acl|whoami': [2, ({ client }) => encodeUtf8(client.user ?? '')],
  'client|id': [2, ({ client }) => client.id],
  'client|getname': [2, ({ client }) => client.name || null],
  'client|setname': [3, setName],
  'client|setinfo': [4, setInfo],
  'client|info': [2, ({ client }) => verbatim(lineOf(client))],
  'client|list': [2, ({ sentinel }) => verbatim(Array.from(sentinel.clients, lineOf).join(''))],
};
