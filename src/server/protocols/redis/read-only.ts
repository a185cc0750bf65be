/** What a read-only replica does with the commands that would change the data of its cluster (docs/adr/0089-roles.md). */
import { limits } from '../../../common/limits.ts';
import type { Command } from '../../../state/redis/command.ts';
import { CHANNEL, channelKey, SHARD_CHANNEL, type Message } from '../../../state/redis/pubsub.ts';
import type { Handler, PortCommand, RedisClient, Result } from './redis-client.ts';
import { Encoded, error } from './wire/resp-replies.ts';

export const READ_ONLY = error("READONLY You can't write against a read only replica.");

/** SCRIPT FLUSH counts, because all servers share their scripts. */
const changesData = (command: Command | PortCommand): boolean =>
  'access' in command && (command.access === 'write' || command.name === 'script|flush');

/** Whether a script would run with the permission to write. */
export const isWritingScript = (command: Command | PortCommand): boolean =>
  'access' in command && command.script?.isReadOnly === false;

/** Turns EVAL, EVALSHA or FCALL into its read-only variant. */
export const asReadOnly = ({ name }: Command | PortCommand, args: readonly string[]): readonly string[] =>
  args.with(0, `${name}_ro`);

/** Clients look for the master again when they get READONLY. */
export const withReadOnlyError = (reply: string): Result =>
  new Encoded(
    reply
      .replace(/^-ERR Write commands are not allowed from read-only scripts\./, `-${READ_ONLY.message}`)
      .replace(
        /^-ERR Can not execute a script with write flag using \*_ro command\./,
        '-READONLY Can not run script with write flag on readonly replica',
      ),
  );

const publishLocally =
  (kind: Message['kind']): Handler =>
  ({ setup: { service }, principal, deadlineMs }, [, channel = '', payload = '']) => {
    const bytesMax = limits.redisChannelBytesMax;
    if (channel.length > bytesMax) return error(`ERR a channel name exceeds the limit of ${bytesMax} bytes`);
    const message = { kind, channel, payload, key: null };
    const access = { keys: [channelKey(channel)], right: 'write', action: 'publish', redis: {} } as const;
    return (done) =>
      service.authorize(principal, { type: 'keys', ...access }, deadlineMs, (denial) => {
        if (denial === null) service.redis.subscriptions.publishLocally(message);
        done(denial ?? service.redis.subscriptions.localReceivers(message));
      });
  };

const LOCAL_HANDLERS = new Map([
  ['publish', publishLocally(CHANNEL)],
  ['spublish', publishLocally(SHARD_CHANNEL)],
]);

/** Whether a read-only replica runs a command in another form. */
export const hasReplicaForm = (command: Command): boolean =>
  isWritingScript(command) || LOCAL_HANDLERS.has(command.name);

/** As in Redis, a message to a read-only replica reaches only its own subscribers, so the port delivers it. */
export function rowFor(client: RedisClient, command: Command | PortCommand): Command | PortCommand {
  const run = LOCAL_HANDLERS.get(command.name);
  // A writable replica refuses writes only until it has found its primary, and a message would be lost without an error.
  if (run === undefined || client.setup.cluster.replication?.role.settings.isReadOnly !== true)
    return command;
  if (!client.isReadOnly) return command;
  const { name, arity, flags, keys } = command;
  return { name, arity, flags, keys, run };
}

export const refusesWrite = (client: RedisClient, command: Command | PortCommand): boolean =>
  changesData(command) && client.isReadOnly;
