/** Redis commands that arrive through RPC or HTTP. They always run as a MULTI block, so none of them blocks. */
import { invalid, type KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { oversizedValue, type Command } from '../../state/redis/command.ts';
import { IMPORT, isImportCommand } from '../../api/redis/import.ts';
import { RedisError } from '../../api/redis/reply.ts';
import { ARGUMENT_OVERHEAD_BYTES, requestBytes, type RedisRequest } from '../../api/redis/request.ts';
import { findCommand, namedKeys } from '../../state/redis/table.ts';
import { Oversized, type KvService } from '../service/kv-service.ts';

/** The share of a request's memory that its decoded arguments can take. Every server decodes them before it can charge them. */
export const ARGUMENTS_SHARE_MAX = 1 / 4;

export const redisArgumentsMax = ({ store }: KvService): number =>
  Math.floor((ARGUMENTS_SHARE_MAX * store.settings.redisRequestMemoryBytesMax) / ARGUMENT_OVERHEAD_BYTES);

/** Returns an error unless the request is a block of data commands. This also keeps out the commands that only servers send. */
export function blockFault(request: RedisRequest | null, valueBytesMax = Infinity): KvraftError | null {
  if (request?.watched?.length !== 0 || request.resp !== 2)
    return invalid('expected a block of Redis commands without watched keys');
  if (requestBytes(request) > limits.redisLoggedBytesMax)
    return new Oversized('requestSize', `the commands exceed ${limits.redisLoggedBytesMax} bytes`);
  for (const args of request.commands) {
    const found = findCommand(args);
    if (found instanceof RedisError) return invalid(found.message.replace(/^ERR /, ''));
    const bytes = found === null ? undefined : oversizedValue(found, args, valueBytesMax);
    if (bytes !== undefined)
      return new Oversized(
        'valueBytesMax',
        `an argument of ${bytes} bytes exceeds the limit of ${valueBytesMax}`,
        args[1],
      );
    if (request.at !== undefined && (found?.access !== 'read' || found.keys.first === 0))
      return invalid('only commands that read named keys can run at an earlier version');
    if (found !== null || (args === request.commands[0] && isImportCommand(args))) continue;
    const name = JSON.stringify(args[0]?.slice(0, 64) ?? '');
    const message = `${name} is not a data command: send connection and server commands to a Redis port, with a client such as redis-cli`;
    return invalid(message);
  }
  for (const { key } of namedKeys(request))
    if (key.length > limits.keyBytesCeiling)
      return new Oversized(
        'keyBytesMax',
        `a key exceeds ${limits.keyBytesCeiling} bytes with its database's prefix`,
        key,
      );
  return null;
}

/** The block must have no fault. */
export const isReadOnly = ({ commands, at }: RedisRequest, { redis }: KvService): boolean =>
  at !== undefined ||
  !commands.some((args) =>
    isImportCommand(args)
      ? args[0] !== IMPORT.status
      : redis.scripts.needsLog(findCommand(args) as Command, args),
  );
