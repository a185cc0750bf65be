/** The commands with which a client logs in and describes itself. A Sentinel process has them too, so they use nothing of a server. */
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { map, OK, RedisError, status, type Reply, type RespVersion } from '../../../../api/redis/reply.ts';
import { arityError } from '../../../../state/redis/arguments.ts';
import { error, SYNTAX_ERROR } from '../wire/resp-replies.ts';

/** A reply that is not known yet. It calls back once. */
export type Later = (done: (reply: Reply) => void) => void;

/** The state of a connection that these commands use. */
export interface Session {
  readonly id: number;
  /** A byte string. */
  readonly userName: string;
  readonly isSubscribed: boolean;
  resp: RespVersion;
  name: string;
  libraryName: string;
  libraryVersion: string;
  isQuitting: boolean;
}

/** How a port authenticates its clients. */
export interface Logins<Client, Result> {
  /** Replies with `succeed` if the password is right. `user` is null if the client has named none. */
  readonly logIn: (client: Client, user: string | null, password: string, succeed: () => Reply) => Result;
  /** The error for a HELLO without a login in it, or null if the client can run that. */
  readonly refuseHello: (client: Client) => RedisError | null;
  /** The parts of the reply to HELLO that depend on the port. */
  readonly identify: (client: Client) => [version: string, id: number, namesAndValues: readonly string[]];
}

export type SessionHandler<Client, Result> = (client: Client, args: readonly string[]) => Result | Reply;

const NAME_BYTES_MAX = 1_024;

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
function invalidName(what: string, name: string): RedisError | null {
  if (name.length > NAME_BYTES_MAX)
    return error(`ERR ${what} cannot be longer than ${NAME_BYTES_MAX} bytes.`);
  return /^[!-~]*$/.test(name)
    ? null
    : error(`ERR ${what} cannot contain spaces, newlines or special characters.`);
}

interface Hello extends Pick<Session, 'resp' | 'name'> {
  readonly login: readonly [user: string, password: string] | null;
}

/** `args` are those after HELLO. What they leave out stays as the client has it. */
function parseHello(client: Omit<Hello, 'login'>, args: readonly string[]): Hello | RedisError {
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

export const loginHandlers = <Client extends Session, Result>({
  logIn,
  refuseHello,
  identify,
}: Logins<Client, Result>): Record<'auth' | 'hello', SessionHandler<Client, Result>> => ({
  auth(client, [, first = '', second, ...more]) {
    if (more.length > 0) return SYNTAX_ERROR;
    return logIn(client, second === undefined ? null : first, second ?? first, () => OK);
  },
  hello(client, args) {
    const request = parseHello(client, args.slice(1));
    if (request instanceof RedisError) return request;
    const { resp, name, login } = request;
    const greet = (): Reply => {
      client.resp = resp;
      client.name = name;
      const [version, id, more] = identify(client);
      return map(['server', 'redis', 'version', version, 'proto', resp, 'id', id, ...more, 'modules', []]);
    };
    if (login !== null) return logIn(client, ...login, greet);
    return refuseHello(client) ?? greet();
  },
});

function quit(client: Session): Reply {
  client.isQuitting = true;
  return OK;
}

function setName(client: Session, [, , name = '']: readonly string[]): Reply {
  const invalid = invalidName('Client names', name);
  if (invalid === null) client.name = name;
  return invalid ?? OK;
}

function setInfo(client: Session, [, , attribute = '', value = '']: readonly string[]): Reply {
  if (!/^lib-(name|ver)$/i.test(attribute)) return error(`ERR Unrecognized option '${attribute}'`);
  const invalid = invalidName(attribute, value);
  if (invalid === null)
    client[attribute.toLowerCase() === 'lib-name' ? 'libraryName' : 'libraryVersion'] = value;
  return invalid ?? OK;
}

function ping(client: Session, args: readonly string[]): Reply {
  const [, message] = args;
  if (args.length > 2) return arityError('ping');
  return client.isSubscribed && client.resp === 2 ? ['pong', message ?? ''] : (message ?? PONG);
}

export const sessionHandlers = {
  ping,
  quit,
  'acl|whoami': ({ userName }: Session): Reply => userName,
  'client|id': ({ id }: Session): Reply => id,
  'client|getname': ({ name }: Session): Reply => name || null,
  'client|setname': setName,
  'client|setinfo': setInfo,
};
