/** The commands that set up and end a client's own connection. */
import { DEFAULT_USER } from '../../../../api/access-change.ts';
import { decodeUtf8 } from '../../../../base/byte-strings.ts';
import type { Credentials } from '../../../../api/wire/credentials.ts';
import type { KvraftError } from '../../../../common/errors.ts';
import { parseToken } from '../../../../common/token.ts';
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { map, OK, RedisError, status, type Reply } from '../../../../api/redis/reply.ts';
import { DATABASES_MAX } from '../../../../api/redis/request.ts';
import { arityError, databaseIndex } from '../../../../state/redis/arguments.ts';
import type { ResultOrTask, Handler, Handlers, RedisClient } from '../redis-client.ts';
import { isDefaultOpen, logInAsDefault } from '../acl/logins.ts';
import { staysOpen } from '../cluster-view.ts';
import { logDenial } from '../denials.ts';
import { admitsGuests } from '../sentinel/guests.ts';
import { helloFields } from '../sentinel/roles.ts';
import { error, SYNTAX_ERROR } from '../wire/resp-replies.ts';
import { unsubscribeAll } from './subscribe.ts';
import { stopTracking } from './tracking.ts';

const NAME_BYTES_MAX = 1_024;
/** How long a login at `redis-server` waits for a quorum. Probes commonly time out after a second. */
const CONFIRM_MS_MAX = 500;

const PONG = status('PONG');
export const WRONG_PASSWORD = error('WRONGPASS invalid username-password pair or user is disabled.');
export const NO_PASSWORD = error(
  'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?',
);
export const HELLO_WITHOUT_LOGIN = error(
  'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> ' +
    'option can be used to authenticate the client and select the RESP protocol version at the same time',
);

/** Returns the error for an invalid client name or library attribute, or null. */
export function invalidName(what: string, name: string): RedisError | null {
  if (name.length > NAME_BYTES_MAX)
    return error(`ERR ${what} cannot be longer than ${NAME_BYTES_MAX} bytes.`);
  return /^[!-~]*$/.test(name)
    ? null
    : error(`ERR ${what} cannot contain spaces, newlines or special characters.`);
}

/** Without a quorum, `redis-server` goes by its local users, as a Redis replica does. Its probes and its peers must log in. */
function enter(
  client: RedisClient,
  credentials: Credentials,
  done: (refusal: KvraftError | null) => void,
): void {
  const { principal, setup, deadlineMs } = client;
  const { gate } = setup.service;
  if (!staysOpen(setup.cluster)) return gate.enter(principal, credentials, deadlineMs, done);
  const enterLocally = (): void => gate.enter(principal, credentials, deadlineMs, done, true);
  if (client.answersLocally) return enterLocally();
  gate.enter(principal, credentials, setup.clock.monotonicMs() + CONFIRM_MS_MAX, (refusal) =>
    refusal?.code === 'TIMEOUT' || refusal?.code === 'NOT_LEADER' ? enterLocally() : done(refusal),
  );
}

/** Authenticates the client and replies with `succeed`. As in Redis, a failure keeps the earlier login. */
function logIn(client: RedisClient, user: string | null, secret: string, succeed: () => Reply): ResultOrTask {
  const { principal, setup } = client;
  const { gate } = setup.service;
  const name = decodeUtf8(user ?? DEFAULT_USER);
  const password = decodeUtf8(secret);
  const isToken = name === DEFAULT_USER && parseToken(password) !== null;
  const isDefault = name === DEFAULT_USER && !isToken;
  if (isDefault && isDefaultOpen(client)) {
    if (user === null) return NO_PASSWORD;
    logInAsDefault(client);
    if (client.tracker !== null) setup.service.redis.tracking.checkPermissions(client.tracker);
    return succeed();
  }
  // A server that has grown into a cluster no longer has the `bind` and the protected mode that guarded this user.
  if (
    isDefault &&
    setup.cluster.acl === undefined &&
    gate.access.isOn &&
    gate.access.users.get(name)?.password?.input === 'none'
  )
    return WRONG_PASSWORD;
  const before = principal.login;
  return (done) =>
    enter(client, isToken ? { token: password } : { user: name, password }, (refusal) => {
      if (refusal?.code === 'UNAUTHENTICATED') principal.enter(before);
      if (client.tracker !== null) setup.service.redis.tracking.checkPermissions(client.tracker);
      if (refusal === null) client.login = principal.login;
      if (refusal === null) return done(succeed());
      if (refusal.code !== 'UNAUTHENTICATED') return done(refusal);
      if (!gate.access.isOn && name === DEFAULT_USER) return done(user === null ? NO_PASSWORD : succeed());
      logDenial(
        client,
        { reason: 'auth', context: 'toplevel', object: client.lastCommand.toUpperCase() },
        user ?? DEFAULT_USER,
      );
      done(WRONG_PASSWORD);
    });
}

function auth(client: RedisClient, [, first = '', second, ...more]: readonly string[]): ResultOrTask {
  if (more.length > 0) return SYNTAX_ERROR;
  return logIn(client, second === undefined ? null : first, second ?? first, () => OK);
}

interface Hello extends Pick<RedisClient, 'resp' | 'name'> {
  readonly login: readonly [user: string, password: string] | null;
}

/** `args` are those after HELLO. What they leave out stays as the client has it. */
export function parseHello(client: Omit<Hello, 'login'>, args: readonly string[]): Hello | RedisError {
  const resp = args[0] === undefined ? client.resp : parseInteger(args[0]);
  if (resp === null) return error('ERR Protocol version is not an integer or out of range');
  if (resp !== 2 && resp !== 3) return error('NOPROTO unsupported protocol version');
  let login: readonly [string, string] | null = null;
  let { name } = client;
  for (let at = 1; at < args.length; at += 2) {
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
  return { resp, name, login };
}

function hello(client: RedisClient, args: readonly string[]): ResultOrTask {
  const request = parseHello(client, args.slice(1));
  if (request instanceof RedisError) return request;
  const { resp, name, login } = request;
  const greet = (): Reply => {
    client.resp = resp;
    client.name = name;
    // The id counts the server's connections.
    const id = client.isGuest ? 0 : client.id;
    const fields = { server: 'redis', version: client.setup.cluster.version, proto: resp, id };
    return map([...Object.entries(fields).flat(), ...helloFields(client), 'modules', []]);
  };
  if (login !== null) return logIn(client, ...login, greet);
  return !client.isGuest || admitsGuests(client.setup.cluster) ? greet() : HELLO_WITHOUT_LOGIN;
}

function reset(client: RedisClient): ResultOrTask {
  Object.assign(client, { transaction: null, db: 0, resp: 2, name: '', mutedCommands: 0 });
  client.isNoEvict = client.isNoTouch = false;
  client.setup.service.activity.monitors.remove(client.connection);
  stopTracking(client);
  client.unwatch();
  return (done) =>
    unsubscribeAll(client, (failure) => {
      const { certificate } = client.principal.peer;
      client.principal.enter(
        certificate === null ? null : client.setup.service.gate.byCertificate(certificate),
      );
      client.login = null;
      logInAsDefault(client);
      done(failure ?? status('RESET'));
    });
}

function quit(client: RedisClient): ResultOrTask {
  client.isQuitting = true;
  return OK;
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

const setFlag =
  (flag: 'isNoEvict' | 'isNoTouch'): Handler =>
  (client, [, , mode = '']) => {
    if (!/^(on|off)$/i.test(mode)) return SYNTAX_ERROR;
    client[flag] = mode.toLowerCase() === 'on';
    return OK;
  };

function ping(client: RedisClient, args: readonly string[]): Reply {
  const [, message] = args;
  if (args.length > 2) return arityError('ping');
  return client.isSubscribed && client.resp === 2 ? ['pong', message ?? ''] : (message ?? PONG);
}

/** Many clients continue in their database if SELECT fails, so a lagging server confirms that there is no such database. */
function select(client: RedisClient, [, index = '']: readonly string[]): ResultOrTask {
  const wanted = parseInteger(index) ?? -1;
  const needsBarrier = wanted >= client.databases && wanted < DATABASES_MAX;
  return needsBarrier ? client.read(() => selectLocally(client, index)) : selectLocally(client, index);
}

function selectLocally(client: RedisClient, index: string): Reply {
  try {
    client.db = databaseIndex(index, client.databases);
    return OK;
  } catch (refusal) {
    if (refusal instanceof RedisError) return refusal;
    throw refusal;
  }
}

export const connectionHandlers = {
  ping,
  echo: (_client, [, message = '']) => message,
  select,
  auth,
  hello,
  quit,
  reset,
  'acl|whoami': ({ userName }) => userName,
  'client|id': ({ id }) => id,
  'client|getname': ({ name }) => name || null,
  'client|setname': setName,
  'client|setinfo': setInfo,
  'client|reply': setReplyMode,
  'client|no-evict': setFlag('isNoEvict'),
  'client|no-touch': setFlag('isNoTouch'),
  // The only capability is to follow a redirection to the primary, which kvraft never sends.
  'client|capa': () => OK,
} satisfies Handlers;
