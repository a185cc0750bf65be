/** The servers that kvraft's data commands are compared with. Redis 7.2 is the reference for all that it has, and the others for what they add. */
import { addedBy, syntaxOf, type Dialect } from '#dist/verification/generators/redis-syntax.js';

export interface Original {
  readonly program: 'redis-server' | 'valkey-server' | 'redis-server-8';
  /** Matches its reply to INFO. */
  readonly version: RegExp;
  /** The commands to draw, or null for all. Those that it has not added prepare and read the data. */
  readonly names: readonly string[] | null;
}

const HASH_COMMANDS = 'hset hsetnx hdel hincrby hincrbyfloat hlen hgetall hscan hrandfield';
const STREAM_COMMANDS = 'xgroup|create xgroup|create xgroup|destroy xreadgroup xreadgroup xack xdel xclaim';

export const originals: Readonly<Record<Dialect, Original>> = {
  'redis-7': { program: 'redis-server', version: /redis_version:7\.2\./, names: null },
  valkey: {
    program: 'valkey-server',
    version: /valkey_version:9\./,
    names: [
      ...addedBy('valkey'),
      ...HASH_COMMANDS.split(' '),
      'del',
      'copy',
      'rename',
      'dump',
      'script|load',
    ],
  },
  'redis-8': {
    program: 'redis-server-8',
    version: /redis_version:8\./,
    names: [...addedBy('redis-8'), 'pexpireat', 'del', ...STREAM_COMMANDS.split(' ')],
  },
};

/** The first server that has a command of the table. */
export const originalOf = (name: string): Dialect =>
  (['redis-7', 'valkey'] as const).find((dialect) => syntaxOf[dialect].has(name)) ?? 'redis-8';
