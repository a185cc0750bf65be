/** Turns each command of a connection into a step, and implements MULTI. */
import { limits } from '../../../common/limits.ts';
import { arityError, option } from '../../../state/redis/arguments.ts';
import { containersOf, hasArity, oversizedValue, type Command } from '../../../state/redis/command.ts';
import { encodeReply, OK, RedisError, type Reply } from '../../../api/redis/reply.ts';
import { databasePrefix, requestBytes, type RedisRequest } from '../../../api/redis/request.ts';
import { findCommand, unknownCommand, unknownSubcommand } from '../../../state/redis/table.ts';
import { allDescriptions, type Descriptions } from '../../../state/redis/descriptions.ts';
import { portRowGroups, type PortCommandName } from '../../../state/redis/port-commands.ts';
import { clientsHandlers } from './commands/clients.ts';
import { commandBytesMax, commandLimit, commandLimitName } from './command-limit.ts';
import { connectionHandlers } from './commands/connection.ts';
import { aclHandlers } from './commands/acl.ts';
import { refuseIfDenied, refuseIfUnmatched } from './denials.ts';
import { diagnosisHandlers, feedMonitors } from './commands/diagnosis.ts';
import { failoverCommands } from './commands/failover.ts';
import { helpCommands, introspectionHandlers, leftOut } from './commands/introspection.ts';
import { saveHandlers } from './commands/save.ts';
import { isOffered, sentinelHandlers } from './commands/sentinel.ts';
import { serverHandlers } from './commands/server.ts';
import { subscribeHandlers } from './commands/subscribe.ts';
import { syncHandlers } from './commands/sync.ts';
import { trackingHandlers } from './commands/tracking.ts';
import {
  dataRefusal,
  lacksReplicas,
  loadingRefusal,
  needsConfig,
  NO_REPLICAS,
  refuseEarlyClient,
  usesData,
} from './data-gate.ts';
import { DataRequest, waitsIfEmpty } from './data-request.ts';
import { EagerStep } from './eager-step.ts';
import { ownDenial, withOwnName } from './acl/own-rules.ts';
import type { PortMode } from './cluster-view.ts';
import {
  asReadOnly,
  hasReplicaForm,
  isWritingScript,
  READ_ONLY,
  refusesWrite,
  rowFor,
  withReadOnlyError,
} from './read-only.ts';
import {
  loginError,
  NO_LOGIN,
  type Handler,
  type ResultOrTask,
  type PortCommand,
  type RedisClient,
  type Result,
  type MultiBlock,
} from './redis-client.ts';
import { hasCursors, replyWithCursors, resolveCursors, shortenCursor } from './scan-cursors.ts';
import { isForGuests } from './sentinel/guests.ts';
import { commandBytes, RespFault, unshared } from './wire/resp-parser.ts';
import { Encoded, error, replyEnd } from './wire/resp-replies.ts';
import { describeRedis } from '../../service/kv-service.ts';

/** An encoded reply, a request for the state machine, or a port command. A function runs once all earlier steps have completed. */
export type Step = string | DataRequest | EagerStep | (() => ResultOrTask);

type Args = readonly string[];

/** The replies of port commands are outside the state machine's limit on a reply. */
const QUEUED_PORT_COMMANDS_MAX = 256;
/** Later commands of a block are copied, because a short argument can keep a part of the input in memory that no limit counts. */
const QUEUED_UNCOPIED_MAX = 256;
const QUEUED = '+QUEUED\r\n';

/** The compiler reports a row that has no handler. */
const handlers: Readonly<Record<PortCommandName, Handler>> = {
  multi,
  exec: () => error('ERR EXEC without MULTI'),
  discard,
  watch,
  unwatch: (client) => (client.unwatch(), OK),
  ...connectionHandlers,
  ...clientsHandlers,
  ...trackingHandlers,
  ...subscribeHandlers,
  ...sentinelHandlers,
  ...serverHandlers,
  ...saveHandlers,
  ...syncHandlers,
  ...diagnosisHandlers,
  ...aclHandlers(commandsOf),
  ...introspectionHandlers(commandsOf),
};

/** By the group names of the Redis documentation. */
export const portCommandGroups: Readonly<Record<string, readonly PortCommand[]>> = Object.fromEntries(
  Object.entries(portRowGroups).map(([group, rows]) => [
    group,
    rows.map((row) => ({ run: handlers[row.name], ...row })),
  ]),
);

export const portCommands: readonly PortCommand[] = [
  ...Object.values(portCommandGroups).flat(),
  ...helpCommands(),
];

const described: Partial<Record<PortMode, Descriptions>> = {};

/** The commands of the client's port. */
function commandsOf({ setup: { cluster } }: RedisClient): Descriptions {
  return (described[cluster.mode] ??= new Map(
    [...allDescriptions()].filter(([name]) => isOffered(cluster.mode, name)),
  ));
}

const byName = new Map([...portCommands, ...failoverCommands].map((row) => [row.name, row]));
const containers = containersOf(portCommands);

const isPortCommand = (command: Command | PortCommand): command is PortCommand => !('access' in command);

/** Returns the row of a command, or the error for an unknown command or a wrong number of arguments. */
function lookUp(args: Args, isQueued: boolean): Command | PortCommand | RedisError {
  const found = findCommand(args);
  if (found !== null && !(found instanceof RedisError))
    return (isQueued ? undefined : byName.get(found.name)) ?? found;
  const [, subcommand] = args;
  const name = option(args[0]);
  const isSubcommand = containers.has(name) && subcommand !== undefined;
  const row = name.includes('|')
    ? undefined
    : byName.get(isSubcommand ? `${name}|${option(subcommand)}` : name);
  if (row !== undefined) return hasArity(row, args) ? row : arityError(row.name);
  const refusal = leftOut(args) ?? found;
  if (refusal !== null) return refusal;
  return containers.has(name) ? unknownSubcommand(name, subcommand) : unknownCommand(args);
}

/** Returns null if the client has called a renamed command by its original name. */
function withOriginalName({ principal, setup }: RedisClient, given: Args): Args | null {
  const permissions = principal.enforcedPermissions;
  const shared = permissions === null ? given : permissions.withOriginalName(given);
  const own = setup.cluster.replication?.ownRules ?? null;
  return own === null ? shared : withOwnName(own, given, shared);
}

/** Changes the client's state as far as later commands of the same group depend on it. */
export function plan(client: RedisClient, given: Args | RespFault): Step {
  client.planned = null;
  if (given instanceof RespFault) return planFault(client, given);
  if (client.isEarly) return () => refuseEarlyClient(client);
  const args = withOriginalName(client, given);
  if (args === null) return reject(client, [], unknownCommand(given));
  const step = planCommand(client, args);
  const { tracker } = client;
  if (tracker === null) return step;
  if (step instanceof DataRequest) step.isCached ||= tracker.cachesNext;
  // As in Redis, CLIENT CACHING outlasts other CLIENT commands, and covers a whole block.
  if (client.transaction === null && option(args[0]) !== 'client') tracker.hasException = false;
  return step;
}

function planCommand(client: RedisClient, args: Args): Step {
  const { transaction } = client;
  if (!isOffered(client.setup.cluster.mode, args[0] ?? '')) return reject(client, args, unknownCommand(args));
  const command = lookUp(args, transaction !== null);
  if (command instanceof RedisError) return reject(client, args, command);
  const own = isPortCommand(command) ? command : null;
  const { replication } = client.setup.cluster;
  if (own !== null && replication === undefined && failoverCommands.includes(own))
    return reject(client, args, leftOut(args) ?? unknownCommand(args));
  client.lastCommand = command.name;
  const runsScript = !isPortCommand(command) && command.script !== undefined;
  client.planned = client.setup.service.redis.statistics.countCommand(command.name, runsScript);
  const isAtReplica = !isPortCommand(command) && hasReplicaForm(command) && client.isReadOnly;
  // The policy checks the login for a single data command, if that runs in the given form.
  const isCheckedHere = own !== null || transaction !== null || isAtReplica;
  if (
    isCheckedHere &&
    !command.flags.has('no_auth') &&
    client.isGuest &&
    (transaction !== null || !isForGuests(client.setup.cluster, command))
  ) {
    client.principal.wasDenied('authentication', { command: command.name });
    return reject(client, args, loginError(client.principal.refusal));
  }
  // It also checks whether a role denies such a command, and confirms the denial behind a read barrier.
  const denial = isCheckedHere ? refuseIfDenied(client, command.name, args) : null;
  if (denial !== null) return reject(client, args, denial);
  const rules = replication?.ownRules ?? null;
  const localDenial = rules === null ? null : ownDenial(client, rules, command, args);
  if (localDenial !== null) return reject(client, args, localDenial);
  if (client.isSubscribed && client.resp === 2 && !command.flags.has('subscribed')) {
    const allowed =
      'only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context';
    return reject(client, args, error(`ERR Can't execute '${command.name}': ${allowed}`));
  }
  const excess =
    loadingRefusal(client, command) ?? (isPortCommand(command) ? null : valueExcess(client, command, args));
  if (excess !== null) return reject(client, args, excess);
  if (replication !== undefined && usesData(command)) {
    const refusal = dataRefusal(client) ?? writeRefusal(client, command, args);
    if (refusal !== null) return reject(client, args, refusal);
    client.connection.closeWithoutLeader();
  }
  const { activity } = client.setup.service;
  if (activity.feed.isOn) feedMonitors(client, command, args);
  // The service counts data commands when it executes them, and a MULTI block as one.
  if (own !== null && transaction === null && own.name !== 'multi')
    activity.answered(client.principal, own.name);
  if (transaction !== null && !command.flags.has('unqueued'))
    return command.name === 'exec' ? exec(client, transaction) : enqueue(client, transaction, own, args);
  if (!isPortCommand(command))
    return isAtReplica ? planAtReplica(client, command, args) : planData(client, command, args);
  if (command.flags.has('eager')) return new EagerStep(() => command.run(client, args), commandBytes(args));
  if (!command.flags.has('instant')) return () => command.run(client, args);
  const result = command.run(client, args);
  return typeof result === 'function' ? () => result : encodeReply(result as Reply, client.resp);
}

/** EXEC checks the commands of its block again. */
function writeRefusal(client: RedisClient, command: Command | PortCommand, args: Args): RedisError | null {
  if (command.name === 'exec') {
    for (const queued of client.transaction?.commands ?? []) {
      const refusal = writeRefusal(client, lookUp(queued, true) as Command | PortCommand, queued);
      if (refusal !== null) return refusal;
    }
    return null;
  }
  const refusal = refusesWrite(client, command)
    ? READ_ONLY
    : lacksReplicas(client, command, args)
      ? NO_REPLICAS
      : null;
  if (refusal === null) return null;
  return client.isGuest
    ? NO_LOGIN
    : (refuseIfDenied(client, command.name, args) ?? refuseIfUnmatched(client, args) ?? refusal);
}

/** Scripts and messages run in another form at a read-only replica, but need the permissions for the given one. */
function planAtReplica(client: RedisClient, command: Command, given: Args): Step {
  const denial = refuseIfUnmatched(client, given);
  if (denial !== null) return reject(client, given, denial);
  const row = rowFor(client, command);
  if (isPortCommand(row)) {
    client.setup.service.activity.answered(client.principal, row.name);
    return () => row.run(client, given);
  }
  if (!isWritingScript(command)) return planData(client, command, given);
  const args = asReadOnly(command, given);
  const step = planData(client, lookUp(args, true) as Command, args);
  if (step instanceof DataRequest) step.finish = withReadOnlyError;
  return step;
}

/** Returns what a command has to wait for before it is planned: a delay of `Replication`, or the end of a CLIENT PAUSE. */
export function delayOf(client: RedisClient, given: Args): Promise<void> | null {
  const { cluster, service } = client.setup;
  const { pause } = service.redis.clients;
  // During a load, a command gets Redis's reply at once.
  const delay = cluster.snapshots?.isLoading === true ? null : (cluster.replication?.delay ?? null);
  const configDelay = cluster.replication?.configDelay ?? null;
  if (delay === null && configDelay === null && pause === null) return null;
  const args = withOriginalName(client, given) ?? given;
  const command = lookUp(args, false);
  if (command instanceof RedisError) return null;
  if (delay !== null && usesData(command)) return delay;
  if (configDelay !== null && needsConfig(client, command, args)) return configDelay;
  const all = command.name === 'exec' ? (client.transaction?.commands ?? []) : [args];
  const mayWrite = (each: Args): boolean => {
    const row = lookUp(each, true);
    return 'access' in row && service.redis.scripts.needsLog(row, each);
  };
  return pause !== null && (pause.includesReads || all.some(mayWrite)) ? pause.ended : null;
}

/** The parser admits any argument that could be a key, so a lower `valueBytesMax` is enforced here. Patterns and options need some space. */
function valueExcess({ setup }: RedisClient, command: Command, args: Args): RedisError | null {
  if (setup.settings.redisValueBytesMax >= limits.keyBytesCeiling) return null;
  const bytesMax = Math.max(setup.settings.redisValueBytesMax, limits.keyBytesConfigurableMax);
  const bytes = oversizedValue(command, args, bytesMax);
  return bytes === undefined
    ? null
    : error(`ERR an argument of ${bytes} bytes exceeds the limit of ${bytesMax} (valueBytesMax)`);
}

function planFault(client: RedisClient, { message, isFatal }: RespFault): Step {
  if (!isFatal) return reject(client, [], error(message ?? ''));
  return () => {
    client.isQuitting = true;
    return message === null ? new Encoded('') : error(message);
  };
}

/** A refused command makes the open transaction fail. */
function reject(client: RedisClient, args: Args, refusal: RedisError): string {
  if (client.planned !== null) client.planned.rejected++;
  client.planned = null;
  if (client.transaction !== null) client.transaction.isAborted = true;
  if (option(args[0]) !== 'exec') return encodeReply(refusal, client.resp);
  endTransaction(client);
  const reason = refusal.message.replace(/^ERR /, '');
  return encodeReply(error(`EXECABORT Transaction discarded because of: ${reason}`), client.resp);
}

function planData(client: RedisClient, command: Command, args: Args): Step {
  const request = { database: client.db, resp: client.resp, commands: [args] };
  const bytes = commandBytes(args);
  const isRead = !client.setup.service.redis.scripts.needsLog(command, args);
  // A read-only script goes through the log if it is pipelined with a write.
  const excess = isRead && !command.isScripting ? null : logExcess(client, request, bytes);
  if (excess !== null) return excess;
  const step = new DataRequest(request, bytes, isRead);
  // XREAD without BLOCK is an ordinary read. XREADGROUP takes entries even then, so it must not overtake blocked consumers.
  if (command.blocking !== undefined && (!isRead || waitsIfEmpty(command, args))) step.blocker = command;
  step.isPoll = command.flags.has('poll');
  if (hasCursors(command, args)) resolveCursors(client, step);
  if (!command.flags.has('cursor')) return step;
  step.finish = (reply) => (done) => replyWithCursors(client, shortenCursor(client, args, reply), done);
  return step;
}

/** As in Valkey, the block then fails at EXEC, because it is not the one that the client meant to run. */
function aborting(transaction: MultiBlock, message: string): RedisError {
  transaction.isAborted = true;
  return error(message);
}

function multi(client: RedisClient): Reply {
  if (client.transaction !== null) return aborting(client.transaction, 'ERR MULTI calls can not be nested');
  client.transaction = { commands: [], bytes: 0, portCommands: 0, isAborted: false };
  return OK;
}

function discard(client: RedisClient): Reply {
  if (client.transaction === null) return error('ERR DISCARD without MULTI');
  endTransaction(client);
  return OK;
}

function endTransaction(client: RedisClient): void {
  client.transaction = null;
  client.unwatch();
}

function tooLarge(client: RedisClient, command: string, what: string): RedisError {
  client.principal.refused(commandLimit(client.setup), { command });
  return error(
    `ERR ${what} the limit of ${commandBytesMax(client.setup)} bytes (${commandLimitName(client.setup)})`,
  );
}

/** Returns the error for a write that does not fit into the log, or null. `bytes` is its size in memory, which is larger. */
function logExcess(client: RedisClient, request: RedisRequest, bytes: number): string | null {
  const bytesMax = limits.redisLoggedBytesMax;
  if (bytes <= bytesMax || requestBytes(request) <= bytesMax) return null;
  client.principal.refused('requestSize', describeRedis(request));
  const refusal = error(`ERR the arguments of a write exceed the limit of ${bytesMax} bytes`);
  return encodeReply(refusal, client.resp);
}

function watch(client: RedisClient, [, ...names]: Args): ResultOrTask {
  if (client.transaction !== null)
    return aborting(client.transaction, 'ERR WATCH inside MULTI is not allowed');
  const all = [...new Set(names)].map((name) => databasePrefix(client.db) + name);
  const keys = all.filter((key) => !client.watched?.has(key));
  const tooLong = keys.find(({ length }) => length > limits.keyBytesCeiling);
  if (tooLong !== undefined)
    return error(
      `ERR a key of ${tooLong.length} bytes, with its database's prefix, exceeds the limit of ${limits.keyBytesCeiling}`,
    );
  const bytes = client.watchedBytes + commandBytes(keys);
  if (bytes > commandBytesMax(client.setup)) return tooLarge(client, 'watch', 'the watched keys exceed');
  return client.read((view) => {
    // A key that is already watched needs the permission too.
    for (const watched of all.map((key) => view.watchedKey(key)))
      if (client.watched?.has(watched.key) !== true) (client.watched ??= new Map()).set(watched.key, watched);
    client.watchedBytes = bytes;
    return OK;
  });
}

function enqueue(client: RedisClient, transaction: MultiBlock, own: PortCommand | null, args: Args): string {
  if (own !== null && (own.flags.has('no_multi') || own.flags.has('refused_in_multi')))
    return reject(client, args, error('ERR Command not allowed inside a transaction'));
  const denial = refuseIfUnmatched(client, args);
  if (denial !== null) return reject(client, args, denial);
  if (own !== null && ++transaction.portCommands > QUEUED_PORT_COMMANDS_MAX)
    return reject(
      client,
      args,
      error(`ERR a transaction can have at most ${QUEUED_PORT_COMMANDS_MAX} connection and server commands`),
    );
  const bytes = transaction.bytes + commandBytes(args);
  if (bytes + client.watchedBytes > commandBytesMax(client.setup))
    return reject(client, args, tooLarge(client, 'multi', 'the transaction exceeds'));
  if (transaction.isAborted) return QUEUED;
  transaction.bytes = bytes;
  transaction.commands.push(transaction.commands.length < QUEUED_UNCOPIED_MAX ? args : args.map(unshared));
  return QUEUED;
}

function exec(client: RedisClient, { commands: queued, bytes, isAborted }: MultiBlock): Step {
  const { db: database, resp, watchedBytes } = client;
  const watched = [...(client.watched?.values() ?? [])];
  endTransaction(client);
  if (isAborted) return '-EXECABORT Transaction discarded because of previous errors.\r\n';
  const commands: Args[] = [];
  let isRead = true;
  let hasScript = false;
  let needsFinish = false;
  let usesCursors = false;
  const rows = queued.map((args) => rowFor(client, lookUp(args, true) as Command | PortCommand));
  for (const [at, row] of rows.entries()) {
    const given = queued[at] as Args;
    const args = isWritingScript(row) && client.isReadOnly ? asReadOnly(row, given) : given;
    const command = args === given ? row : (lookUp(args, true) as Command);
    needsFinish ||= isPortCommand(command) || command.flags.has('selects') || command.flags.has('cursor');
    if (isPortCommand(command)) continue;
    isRead &&= !client.setup.service.redis.scripts.needsLog(command, args);
    hasScript ||= command.isScripting;
    usesCursors ||= hasCursors(command, args);
    commands.push(args);
  }
  const request = { database, resp, commands, watched };
  const isPlainRead = isRead && !hasScript && watched.length === 0;
  const excess = isPlainRead ? null : logExcess(client, request, bytes + watchedBytes);
  if (excess !== null) return excess;
  const step = new DataRequest(request, bytes + watchedBytes, isRead);
  if (usesCursors) resolveCursors(client, step);
  if (!needsFinish) return step;
  // Port commands run after the data commands, which is too late for those that decide whether reads are tracked.
  const has = (name: string): boolean => rows.some((row) => row.name === name);
  step.isCached = client.tracker?.options.mode === 'optin' && has('client|caching');
  const mayMissReads = commands.length > 0 && has('client|tracking');
  step.finish = (reply) => (done) => {
    if (!/^\*\d/.test(reply)) return done(new Encoded(reply));
    merge(client, queued, rows, reply, (result) => {
      const { tracker } = client;
      if (tracker !== null) tracker.hasException = false;
      done(result);
      if (tracker !== null && mayMissReads) client.setup.service.redis.tracking.clear(tracker);
    });
  };
  return step;
}

/**
 * Builds the reply of a block that the state machine has executed. Its port commands run now, so they are not part of the atomic
 * step. If one of them fails with an unknown outcome, the connection closes.
 */
function merge(
  client: RedisClient,
  queued: readonly Args[],
  rows: readonly (Command | PortCommand)[],
  replies: string,
  done: (result: Result) => void,
): void {
  let text = `*${queued.length}\r\n`;
  let at = replies.indexOf('\n') + 1;
  const continueFrom = (first: number): void => {
    for (let index = first; index < queued.length; index++) {
      const args = queued[index] as Args;
      const command = rows[index] as Command | PortCommand;
      if (isPortCommand(command)) {
        // A recursion for each immediate result would overflow the stack.
        let state = 'running' as 'running' | 'answered' | 'awaited';
        const next = (result: Result): void => {
          const reply = client.encode(result);
          if (reply === null) return done(result);
          text += reply;
          if (state === 'awaited') continueFrom(index + 1);
          else state = 'answered';
        };
        // The roles may have changed since the command was queued, or the block may have logged in as another user.
        const answer = refuseIfDenied(client, command.name, args) ?? command.run(client, args);
        if (typeof answer === 'function') answer(next);
        else next(answer);
        if (state === 'answered') continue;
        state = 'awaited';
        return;
      }
      const reply = replies.slice(at, (at = replyEnd(replies, at)));
      if (command.flags.has('selects') && reply.startsWith('+')) client.db = Number(args[1]);
      text += command.flags.has('cursor') ? shortenCursor(client, args, reply) : reply;
    }
    replyWithCursors(client, text, done);
  };
  continueFrom(0);
}
