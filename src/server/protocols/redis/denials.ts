/** The denials of the port itself, and what a denied request was denied, for ACL LOG. Only a request that has failed pays for the latter. */
import { databasePrefix, type RedisRequest } from '../../../api/redis/request.ts';
import type { RedisError } from '../../../api/redis/reply.ts';
import { commandDenial, patternDenial } from '../../../state/access/permissions.ts';
import { denialOf, type Denial } from '../../../state/redis/dry-run.ts';
import { channelKey } from '../../../state/redis/pubsub.ts';
import { rowOf } from '../../../state/redis/table.ts';
import { describeRedis, type DeniedRequest } from '../../service/kv-service.ts';
import type { RedisClient } from './redis-client.ts';
import { error } from './wire/resp-replies.ts';

/** Audits a command that a role of the client's user denies, and returns its error. Returns null for any other command. */
export function refuseIfDenied(
  client: RedisClient,
  name: string,
  args: readonly string[],
): RedisError | null {
  const { principal, setup } = client;
  if (principal.enforcedPermissions?.denies(name, args) !== true) return null;
  setup.service.gate.auditor?.recordDeniedCommand(principal, name);
  principal.wasDenied('permission', { command: name });
  return error(`NOPERM ${commandDenial(client.userName, name)}`);
}

/**
 * Likewise for a key or channel that no pattern matches, which Redis refuses as soon as its command is queued. Ranges are checked only by
 * EXEC, because they depend on the database that the block will have selected.
 */
export function refuseIfUnmatched(client: RedisClient, args: readonly string[]): RedisError | null {
  const { principal, setup, db: index } = client;
  const permissions = principal.enforcedPermissions;
  if (permissions?.hasOnlyRules !== true) return null;
  const row = rowOf(args);
  const denial = denialOf(permissions, { index, databases: client.databases }, row, args);
  if (denial === null || denial.reason === 'command') return null;
  const { reason, object } = denial;
  const key = reason === 'key' ? databasePrefix(index) + object : channelKey(object);
  const [action, right] = [
    client.lastCommand,
    row === undefined || row.access === 'read' ? 'read' : 'write',
  ] as const;
  setup.service.gate.auditor?.record(principal, { type: 'keys', keys: [key], action, right }, false);
  principal.wasDenied('permission', { command: action, key });
  return error(`NOPERM ${patternDenial(reason, object)}`);
}

/** The error of a key or channel that was checked only when the command ran. */
const LATE_DENIAL = /^-(NOPERM|ERR ACL failure in script:) .*? to access the '(.*)' (key|channel)/;

const COMMAND_DENIAL = /^-[^\r]*? has no permissions to run the '([^']*)' command/;

/** The policy's error for a key of the store. */
const POLICY_DENIAL = / is not allowed to (?:read|write) "redis\/(channels|\d+)\/(.*)"\r/;

const PATTERN_DENIAL = /^-NOPERM No permissions to access a (key|channel): '(.*)'\r/;

function namedIn(reply: string): Denial | null {
  const [, kind, unmatched] = PATTERN_DENIAL.exec(reply) ?? [];
  if (unmatched !== undefined) return { reason: kind === 'key' ? 'key' : 'channel', object: unmatched };
  const [, database, name] = POLICY_DENIAL.exec(reply) ?? [];
  const [, , object = name, reason = database] = LATE_DENIAL.exec(reply) ?? [];
  return object === undefined ? null : { reason: reason?.startsWith('channel') ? 'channel' : 'key', object };
}

/** Records a denial for INFO and ACL LOG. */
export function logDenial(
  client: RedisClient,
  denial: Omit<DeniedRequest, 'user' | 'client'>,
  user = client.userName,
): void {
  const { service, clock } = client.setup;
  service.redis.statistics.denials[denial.reason]++;
  service.redis.aclLog.add(
    { ...denial, user, client: client.connection.describe().trimEnd() },
    Math.floor(clock.wallMs()),
  );
}

/** Logs an error reply if it is a denial. `request` is null for a command of the port. */
export function logIfDenied(client: RedisClient, request: RedisRequest | null, reply: string): void {
  const permissions = client.principal.enforcedPermissions;
  const isInScript = reply.startsWith('-ERR ACL failure in script:');
  if (permissions === null || !(isInScript || reply.startsWith('-NOPERM '))) return;
  const commands = request?.commands ?? (PATTERN_DENIAL.test(reply) ? [] : [client.lastCommand.split('|')]);
  const [, command] = COMMAND_DENIAL.exec(reply.slice(0, 1_024)) ?? [];
  let denial: Denial | null = command === undefined ? null : { reason: 'command', object: command };
  const selected = { index: request?.database ?? client.db, databases: client.databases };
  for (const args of commands) denial ??= denialOf(permissions, selected, rowOf(args), args);
  denial ??= namedIn(reply.slice(0, 1_024)) ?? {
    reason: 'command',
    object: request?.commands[0]?.[0]?.toLowerCase() ?? client.lastCommand,
  };
  // The policy and the port count their own denials. These are the ones of the state machine.
  if (request !== null && (isInScript || LATE_DENIAL.test(reply.slice(0, 1_024)))) {
    const key = denial.reason === 'key' ? databasePrefix(request.database) + denial.object : undefined;
    client.principal.wasDenied('permission', { command: describeRedis(request).command, key });
  }
  const isInBlock = request === null ? client.transaction !== null : request.watched !== undefined;
  logDenial(client, { ...denial, context: isInScript ? 'lua' : isInBlock ? 'multi' : 'toplevel' });
}
