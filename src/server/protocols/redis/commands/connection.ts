/** The commands that set up and end a client's own connection. */
import { DEFAULT_USER } from '../../../../api/access-change.ts';
import { decodeUtf8 } from '../../../../base/byte-strings.ts';
import type { Credentials } from '../../../../api/wire/credentials.ts';
import type { KvraftError } from '../../../../common/errors.ts';
import { parseToken } from '../../../../common/token.ts';
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { OK, RedisError, status, type Reply } from '../../../../api/redis/reply.ts';
import { DATABASES_MAX } from '../../../../api/redis/request.ts';
import { databaseIndex } from '../../../../state/redis/arguments.ts';
import {
  loginError,
  type ResultOrTask,
  type Handler,
  type Handlers,
  type RedisClient,
} from '../redis-client.ts';
import { isDefaultOpen, logInAsDefault } from '../acl/logins.ts';
import { admitsLogin } from '../acl/own-rules.ts';
import { staysOpen } from '../cluster-view.ts';
import { logDenial } from '../denials.ts';
import { admitsGuests } from '../sentinel/guests.ts';
import { helloFields } from '../sentinel/roles.ts';
import { SYNTAX_ERROR } from '../wire/resp-replies.ts';
import {
  HELLO_WITHOUT_LOGIN,
  loginHandlers,
  NO_PASSWORD,
  sessionHandlers,
  WRONG_PASSWORD,
} from './session.ts';
import { unsubscribeAll } from './subscribe.ts';
import { stopTracking } from './tracking.ts';

/** How long a login at `redis-server` waits for a quorum. Probes commonly time out after a second. */
const CONFIRM_MS_MAX = 500;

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
  if (!isToken && !admitsLogin(client, name, password)) return WRONG_PASSWORD;
  const before = principal.login;
  return (done) =>
    enter(client, isToken ? { token: password } : { user: name, password }, (refusal) => {
      if (refusal?.code === 'UNAUTHENTICATED') principal.enter(before);
      if (client.tracker !== null) setup.service.redis.tracking.checkPermissions(client.tracker);
      if (refusal === null) client.login = principal.login;
      if (refusal === null) return done(succeed());
      if (refusal.code !== 'UNAUTHENTICATED') return done(refusal);
      if (principal.isShutOut) return done(refusal);
      if (!gate.access.isOn && name === DEFAULT_USER) return done(user === null ? NO_PASSWORD : succeed());
      logDenial(
        client,
        { reason: 'auth', context: 'toplevel', object: client.lastCommand.toUpperCase() },
        user ?? DEFAULT_USER,
      );
      done(WRONG_PASSWORD);
    });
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
  ...sessionHandlers,
  ...loginHandlers<RedisClient, ResultOrTask>({
    logIn,
    refuseHello({ isGuest, principal, setup }) {
      if (!isGuest || admitsGuests(setup.cluster)) return null;
      return loginError(principal.refusal, HELLO_WITHOUT_LOGIN);
    },
    // The id counts the server's connections.
    identify: (client) => [client.setup.cluster.version, client.isGuest ? 0 : client.id, helloFields(client)],
  }),
  echo: (_client, [, message = '']) => message,
  select,
  reset,
  'client|reply': setReplyMode,
  'client|no-evict': setFlag('isNoEvict'),
  'client|no-touch': setFlag('isNoTouch'),
  // The only capability is to follow a redirection to the primary, which kvraft never sends.
  'client|capa': () => OK,
} satisfies Handlers;
