/** The commands that list, close and unblock the connections of all servers. */
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { OK, RedisError } from '../../../../api/redis/reply.ts';
import type { PortCommandName } from '../../../../state/redis/port-commands.ts';
import { CHANNEL, PATTERN, SHARD_CHANNEL } from '../../../../state/redis/pubsub.ts';
import type { ClientsRequest } from '../../../service/redis/clients.ts';
import { SERVER_IDS, type Handlers, type RedisClient, type ResultOrTask } from '../redis-client.ts';
import { error, NOT_AN_INTEGER, verbatim } from '../wire/resp-replies.ts';
import { idOf, IDS_MAX, parseFilters, type Candidates } from './client-filters.ts';
import { redirectOf } from './tracking.ts';

/** The sizes of a connection's unparsed input, unanswered commands and unsent output. */
export type BufferedBytes = Readonly<Record<'input' | 'commands' | 'output', number>>;

function flagsOf(client: RedisClient): string {
  const { tracker } = client;
  const flags = {
    O: client.setup.service.activity.monitors.has(client.connection),
    ...{ P: client.isSubscribed, x: client.transaction !== null, b: client.isBlocked },
    ...{ t: tracker !== null, R: tracker?.isRedirectBroken, B: tracker?.options.mode === 'bcast' },
    ...{ e: client.isNoEvict, T: client.isNoTouch },
  };
  return (
    Object.entries(flags)
      .flatMap(([flag, isSet]) => (isSet === true ? flag : []))
      .join('') || 'N'
  );
}

/**
 * The line of a client in CLIENT LIST, with exactly the fields of Redis 7.2, because clients parse it by the reported version.
 * The sizes of buffers that kvraft does not have are 0.
 */
export function describeClient(client: RedisClient, { input, commands, output }: BufferedBytes): string {
  const { transaction } = client;
  const secondsSince = (ms: number): number => Math.floor((client.setup.clock.monotonicMs() - ms) / 1_000);
  const queued = (transaction?.bytes ?? 0) + client.watchedBytes;
  const fields = {
    ...{ id: client.id, addr: client.address, laddr: client.localAddress, fd: -1, name: client.name },
    ...{ age: secondsSince(client.sinceMs), idle: secondsSince(client.activeMs), flags: flagsOf(client) },
    ...{ db: client.db, sub: client.topicCount(CHANNEL), psub: client.topicCount(PATTERN) },
    ...{ ssub: client.topicCount(SHARD_CHANNEL), multi: transaction?.commands.length ?? -1 },
    ...{ qbuf: input, 'qbuf-free': 0, 'argv-mem': commands, 'multi-mem': queued },
    ...{ rbs: 0, rbp: 0, obl: 0, oll: 0, omem: output, 'tot-mem': input + commands + queued + output },
    ...{ events: output > 0 ? 'rw' : 'r', cmd: client.lastCommand, user: client.userName },
    ...{ redir: redirectOf(client), resp: client.resp },
    ...{ 'lib-name': client.libraryName, 'lib-ver': client.libraryVersion },
  };
  const texts = Object.entries(fields).map(([name, value]) => `${name}=${value}`);
  return `${texts.join(' ')}\n`;
}

/** Applies an action to the clients of all servers. Unless it runs `command` as an administrator, a user reaches only that user's clients. */
function onClients(
  client: RedisClient,
  command: PortCommandName,
  action: ClientsRequest['action'],
  candidates: Candidates,
  done: (lines: readonly string[]) => void,
): void {
  const { principal, setup } = client;
  const user = client.administers(command) ? undefined : principal.user;
  setup.cluster.askAll({ ...candidates, action, user }, (lines) => principal.guard.run(done, lines));
}

function listClients(client: RedisClient, args: readonly string[]): ResultOrTask {
  const selection = parseFilters(client, args.slice(2));
  if (selection instanceof RedisError) return selection;
  const { candidates, filter } = selection;
  return (done) =>
    onClients(client, 'client|list', 'list', candidates, (lines) =>
      done(verbatim(lines.filter(filter).join(''))),
    );
}

function killClients(client: RedisClient, args: readonly string[]): ResultOrTask {
  const isOldForm = args.length === 3;
  const selection = parseFilters(client, (isOldForm ? ['addr'] : ['skipme', 'yes']).concat(args.slice(2)));
  if (selection instanceof RedisError) return selection;
  const { candidates, filter } = selection;
  return (done) =>
    onClients(client, 'client|kill', 'list', candidates, (lines) => {
      const isLocal = client.killsLocally || client.isReadOnly;
      const isInReach = (id: number): boolean => !isLocal || (id - client.id) % SERVER_IDS === 0;
      const ids = new Set(lines.filter(filter).map(idOf).filter(isInReach));
      // The caller's own connection closes only after the reply.
      const isOwn = ids.delete(client.id);
      killAll(client, [...ids], Number(isOwn), (count) => {
        client.isQuitting ||= isOwn;
        if (isOldForm) done(count === 0 ? error('ERR No such client') : OK);
        else done(count);
      });
    });
}

/** Calls back with `count` plus the number of closed connections. */
function killAll(
  client: RedisClient,
  ids: readonly number[],
  count: number,
  done: (count: number) => void,
): void {
  if (ids.length === 0) return done(count);
  onClients(client, 'client|kill', 'kill', { ids: ids.slice(0, IDS_MAX) }, ({ length }) =>
    killAll(client, ids.slice(IDS_MAX), count + length, done),
  );
}

function unblockClient(
  client: RedisClient,
  [, name, text = '', reason = 'timeout', ...more]: readonly string[],
): ResultOrTask {
  if (more.length > 0)
    return error(`ERR unknown subcommand or wrong number of arguments for '${name}'. Try CLIENT HELP.`);
  if (!/^(timeout|error)$/i.test(reason))
    return error('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR');
  const id = parseInteger(text);
  if (id === null) return NOT_AN_INTEGER;
  if (!Number.isSafeInteger(id)) return 0;
  const action = reason.toLowerCase() === 'error' ? 'unblock-with-error' : 'unblock';
  return (done) => onClients(client, 'client|unblock', action, { ids: [id] }, ({ length }) => done(length));
}

export const clientsHandlers = {
  'client|info': ({ connection }) => verbatim(connection.describe()),
  'client|list': listClients,
  'client|kill': killClients,
  'client|unblock': unblockClient,
} satisfies Handlers;
