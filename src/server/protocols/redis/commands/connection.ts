/** The commands that set up, describe and end connections. */
import { decodeUtf8, encodeUtf8 } from '../../../../base/byte-strings.ts';
import { parseToken } from '../../../../base/token.ts';
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { CHANNEL, PATTERN, SHARD_CHANNEL } from '../../../../state/redis/pubsub.ts';
import { map, OK, status, type RedisError, type Reply } from '../../../../api/redis/reply.ts';
import type { ClientsRequest } from '../../../service/redis/clients.ts';
import { REDIS_VERSION, type ResultOrTask, type PortCommand, type RedisClient } from '../redis-client.ts';
import { error, NOT_AN_INTEGER, SYNTAX_ERROR, verbatim } from '../wire/resp-replies.ts';
import { unsubscribeAll } from './subscribe.ts';

/** The user that a client means if it sends only a password. */
const DEFAULT_USER = 'default';
const NAME_BYTES_MAX = 1_024;
const IDS_MAX = 10_000;

const WRONG_PASSWORD = error('WRONGPASS invalid username-password pair or user is disabled.');
const NO_PASSWORD = error(
  'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?',
);
const HELLO_WITHOUT_LOGIN = error(
  'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> ' +
    'option can be used to authenticate the client and select the RESP protocol version at the same time',
);

/** Returns the error for an invalid client name or library attribute, or null. */
function invalidName(what: string, name: string): RedisError | null {
  if (name.length > NAME_BYTES_MAX)
    return error(`ERR ${what} cannot be longer than ${NAME_BYTES_MAX} bytes.`);
  return /^[!-~]*$/.test(name)
    ? null
    : error(`ERR ${what} cannot contain spaces, newlines or special characters.`);
}

/** Authenticates the client and replies with `succeed`. As in Redis, a failure keeps the earlier login. */
function logIn(client: RedisClient, user: string | null, secret: string, succeed: () => Reply): ResultOrTask {
  const { principal, setup } = client;
  const { gate } = setup.service;
  const name = decodeUtf8(user ?? DEFAULT_USER);
  const password = decodeUtf8(secret);
  const isToken = name === DEFAULT_USER && parseToken(password) !== null;
  const before = principal.login;
  return (done) =>
    gate.enter(
      principal,
      isToken ? { token: password } : { user: name, password },
      client.deadlineMs,
      (refusal) => {
        if (refusal === null) return done(succeed());
        if (refusal.code !== 'UNAUTHENTICATED') return done(refusal);
        principal.enter(before);
        if (gate.access.isOn || name !== DEFAULT_USER) return done(WRONG_PASSWORD);
        done(user === null ? NO_PASSWORD : succeed());
      },
    );
}

function auth(client: RedisClient, [, first = '', second, ...more]: readonly string[]): ResultOrTask {
  if (more.length > 0) return SYNTAX_ERROR;
  return logIn(client, second === undefined ? null : first, second ?? first, () => OK);
}

function hello(client: RedisClient, args: readonly string[]): ResultOrTask {
  const resp = args[1] === undefined ? client.resp : parseInteger(args[1]);
  if (resp === null) return error('ERR Protocol version is not an integer or out of range');
  if (resp !== 2 && resp !== 3) return error('NOPROTO unsupported protocol version');
  let login: readonly [string, string] | null = null;
  let { name } = client;
  for (let at = 2; at < args.length; at += 2) {
    const [option = '', first, second] = args.slice(at, at + 3);
    if (option.toLowerCase() === 'auth' && first !== undefined && second !== undefined) {
      login = [first, second];
      at++;
    } else if (option.toLowerCase() === 'setname' && first !== undefined) {
      const invalid = invalidName('Client names', first);
      if (invalid !== null) return invalid;
      name = first;
    } else return error(`ERR Syntax error in HELLO option '${option}'`);
  }
  const greet = (): Reply => {
    client.resp = resp;
    client.name = name;
    const fields = { server: 'redis', version: REDIS_VERSION, proto: resp, id: client.id };
    return map([...Object.entries(fields).flat(), 'mode', 'standalone', 'role', 'master', 'modules', []]);
  };
  if (login !== null) return logIn(client, ...login, greet);
  return client.principal.isAuthenticated ? greet() : HELLO_WITHOUT_LOGIN;
}

function reset(client: RedisClient): ResultOrTask {
  Object.assign(client, { transaction: null, db: 0, resp: 2, name: '', mutedCommands: 0 });
  client.unwatch();
  return (done) =>
    unsubscribeAll(client, (failure) => {
      const { certificate } = client.principal.peer;
      client.principal.enter(
        certificate === null ? null : client.setup.service.gate.byCertificate(certificate),
      );
      done(failure ?? status('RESET'));
    });
}

function quit(client: RedisClient): ResultOrTask {
  client.isQuitting = true;
  return OK;
}

const userOf = ({ principal }: RedisClient): string => encodeUtf8(principal.user || DEFAULT_USER);

/** The line of a client in CLIENT LIST. It omits the fields that describe Redis's buffers. */
export function describeClient(client: RedisClient): string {
  const { transaction, isSubscribed, isBlocked } = client;
  const secondsSince = (ms: number): number => Math.floor((client.setup.clock.monotonicMs() - ms) / 1_000);
  const { host, port } = client.setup.cluster.own();
  const fields = {
    ...{ id: client.id, addr: client.address, laddr: `${host}:${port}`, name: client.name },
    ...{ age: secondsSince(client.sinceMs), idle: secondsSince(client.activeMs) },
    flags: `${isSubscribed ? 'P' : ''}${transaction === null ? '' : 'x'}${isBlocked ? 'b' : ''}` || 'N',
    db: client.db,
    ...{
      sub: client.topicCount(CHANNEL),
      psub: client.topicCount(PATTERN),
      ssub: client.topicCount(SHARD_CHANNEL),
    },
    ...{ multi: transaction?.commands.length ?? -1, cmd: client.lastCommand, user: userOf(client) },
    ...{ resp: client.resp, 'lib-name': client.libraryName, 'lib-ver': client.libraryVersion },
  };
  const texts = Object.entries(fields).map(([name, value]) => `${name}=${value}`);
  return `${texts.join(' ')}\n`;
}

type Filters = Partial<Omit<ClientsRequest, 'action'>>;

/** Applies an action to the clients of all servers. A user who is not an administrator reaches only that user's clients. */
function onClients(
  { principal, setup }: RedisClient,
  action: ClientsRequest['action'],
  filters: Filters,
  reply: (lines: readonly string[]) => Reply,
): ResultOrTask {
  const isAdministrator = principal.enforcedPermissions?.mayAll('manage') !== false;
  const user = isAdministrator ? filters.user : principal.user;
  if ((filters.user ?? user) !== user) return reply([]);
  return (done) =>
    setup.cluster.askAll({ action, ids: [], ...filters, user }, (lines) =>
      principal.guard.run(() => done(reply(lines))),
    );
}

const isClientType = (type: string): boolean => /^(normal|pubsub|master|replica|slave)$/i.test(type);
const unknownType = (type: string): Reply => error(`ERR Unknown client type '${type}'`);

function listClients(client: RedisClient, [, , option = '', ...values]: readonly string[]): ResultOrTask {
  const [type = ''] = values;
  let filters: Filters = {};
  if (option.toLowerCase() === 'type' && values.length === 1) {
    if (!isClientType(type)) return unknownType(type);
    filters = { type: type.toLowerCase() };
  } else if (option.toLowerCase() === 'id' && values.length > 0 && values.length <= IDS_MAX) {
    filters = { ids: values.map(parseId) };
    if (filters.ids?.includes(NaN)) return error('ERR Invalid client ID');
  } else if (option !== '') return SYNTAX_ERROR;
  return onClients(client, 'list', filters, (lines) => verbatim(lines.join('')));
}

/** No client has the id 0, or one that is not a safe integer. */
function parseId(text: string): number {
  const id = parseInteger(text) ?? NaN;
  return Math.abs(id) > Number.MAX_SAFE_INTEGER ? 0 : id;
}

function killClients(client: RedisClient, args: readonly string[]): ResultOrTask {
  const isOldForm = args.length === 3;
  let filters: Filters = isOldForm ? { address: args[2] } : { exceptId: client.id };
  for (let at = 2; at < args.length && !isOldForm; at += 2) {
    const [name = '', value] = args.slice(at, at + 2);
    if (value === undefined) return SYNTAX_ERROR;
    const option = name.toLowerCase();
    if (option === 'id') {
      if ((parseInteger(value) ?? 0) <= 0) return error('ERR client-id should be greater than 0');
      filters = { ...filters, ids: [parseId(value)] };
    } else if (option === 'type') {
      if (!isClientType(value)) return unknownType(value);
      filters = { ...filters, type: value.toLowerCase() };
    } else if (option === 'skipme' && /^(yes|no)$/i.test(value))
      filters = { ...filters, exceptId: value.toLowerCase() === 'yes' ? client.id : undefined };
    else if (option === 'user') filters = { ...filters, user: decodeUtf8(value) };
    else if (option === 'addr') filters = { ...filters, address: value };
    else return SYNTAX_ERROR;
  }
  // The caller's own connection closes only after the reply, so it is matched separately.
  const { clients } = client.setup.service.redis;
  const isOwn = clients
    .run({ action: 'list', ids: [], ...filters })
    .some((line) => line.startsWith(`id=${client.id} `));
  return onClients(client, 'kill', { ...filters, exceptId: client.id }, (lines) => {
    const count = lines.length + Number(isOwn);
    client.isQuitting = isOwn;
    if (!isOldForm) return count;
    return count === 0 ? error('ERR No such client') : OK;
  });
}

function unblockClient(
  client: RedisClient,
  [, , id = '', reason = 'timeout', ...more]: readonly string[],
): ResultOrTask {
  if (more.length > 0) return SYNTAX_ERROR;
  if (!/^(timeout|error)$/i.test(reason))
    return error('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR');
  if (Number.isNaN(parseId(id))) return NOT_AN_INTEGER;
  const action = reason.toLowerCase() === 'error' ? 'unblock-with-error' : 'unblock';
  return onClients(client, action, { ids: [parseId(id)] }, (lines) => lines.length);
}

function setName(client: RedisClient, [, , name = '']: readonly string[]): ResultOrTask {
  const invalid = invalidName('Client names', name);
  if (invalid === null) client.name = name;
  return invalid ?? OK;
}

function setInfo(client: RedisClient, [, , attribute = '', value = '']: readonly string[]): ResultOrTask {
  if (!/^lib-(name|ver)$/i.test(attribute)) return error(`ERR Unrecognized option '${attribute}'`);
  const invalid = invalidName(attribute, value);
  if (invalid === null)
    client[attribute.toLowerCase() === 'lib-name' ? 'libraryName' : 'libraryVersion'] = value;
  return invalid ?? OK;
}

function setReplyMode(client: RedisClient, [, , mode = '']: readonly string[]): ResultOrTask {
  if (!/^(on|off|skip)$/i.test(mode)) return SYNTAX_ERROR;
  if (mode.toLowerCase() === 'on') client.mutedCommands = 0;
  else client.mutedCommands = mode.toLowerCase() === 'off' ? Infinity : Math.max(2, client.mutedCommands);
  return OK;
}

/** For settings that hold either way, because kvraft evicts nothing and keeps no access times. */
const onOrOff = (_client: RedisClient, [, , mode = '']: readonly string[]): ResultOrTask =>
  /^(on|off)$/i.test(mode) ? OK : SYNTAX_ERROR;

export const connectionCommands: readonly PortCommand[] = [
  { name: 'auth', arity: -2, needs: 'nothing', run: auth },
  { name: 'hello', arity: -1, needs: 'nothing', run: hello },
  { name: 'quit', arity: -1, needs: 'nothing', inMulti: 'runs', whileSubscribed: true, run: quit },
  { name: 'reset', arity: 1, needs: 'nothing', inMulti: 'runs', whileSubscribed: true, run: reset },
  { name: 'acl|whoami', arity: 2, run: userOf },
  { name: 'client|id', arity: 2, run: ({ id }) => id },
  { name: 'client|info', arity: 2, run: (client) => verbatim(describeClient(client)) },
  { name: 'client|list', arity: -2, run: listClients },
  { name: 'client|kill', arity: -3, run: killClients },
  { name: 'client|unblock', arity: -3, run: unblockClient },
  { name: 'client|getname', arity: 2, run: ({ name }) => name || null },
  { name: 'client|setname', arity: 3, run: setName },
  { name: 'client|setinfo', arity: 4, run: setInfo },
  { name: 'client|reply', arity: 3, inMulti: 'refused', run: setReplyMode },
  { name: 'client|no-evict', arity: 3, run: onOrOff },
  { name: 'client|no-touch', arity: 3, run: onOrOff },
];
