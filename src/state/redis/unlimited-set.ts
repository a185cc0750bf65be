import { databasePrefix, type RedisRequest } from '../../api/redis/request.ts';
import { limits } from '../../common/limits.ts';
import { supports } from '../../common/releases.ts';
import { option } from './arguments.ts';
import type { Context } from './context.ts';

const SECONDS_OR_MS = /^[1-9]\d{0,8}$/;
const VALUE_SHARE_MAX = 1 / 8;

/**
 * Whether a request is a SET for which cluster version 6 has other rules: the `ChangeLimit` does not count it, and if its reply does not
 * fit, it is deferred before it reads its key. That does not apply during a live import.
 */
export function isUnlimitedSet({ database, commands, watched }: RedisRequest, context: Context): boolean {
  if (supports(context.release, 'limitedSets') || watched !== undefined || context.state.onEvent !== null)
    return false;
  const args = commands[0] ?? [];
  const [command, name = '', value = '', unit, amount = ''] = args;
  if (command !== 'SET' && command !== 'set') return false;
  const hasTtl = args.length === 5 && ['ex', 'px'].includes(option(unit)) && SECONDS_OR_MS.test(amount);
  const { permissions, valueBytesMax, work } = context;
  const key = databasePrefix(database) + name;
  return (
    (args.length === 3 || hasTtl) &&
    database < work.settings.redisDatabases &&
    key.length <= limits.keyBytesCeiling &&
    Math.max(name.length, value.length) <= valueBytesMax &&
    value.length <= VALUE_SHARE_MAX * work.settings.redisRequestMemoryBytesMax &&
    (permissions?.usesAllKeys !== false ||
      (permissions.mayUse('write', key) && permissions.mayUse('read', key)))
  );
}
