/** The options of the import from Redis and the export to it. `kvraft export` loads this file even when it writes to a file. */
import { Option } from 'commander';
import { trimWord } from '../../common/input/words.ts';
import { parseDatabase } from '../keys/key-naming.ts';
import type { RedisOptions } from '../../migration/redis/options.ts';

export const databasesOption = (description: string): Option =>
  new Option('--db <number,…>', description).argParser((text) => [
    ...new Set(text.split(',').map(trimWord).map(parseDatabase)),
  ]);

const connectionOptions = (): Option[] => [
  new Option('--redis-ca <file>', 'CA certificate for TLS connections to Redis'),
  new Option('--redis-cert <file>', 'client certificate for Redis'),
  new Option('--redis-key <file>', 'private key of the Redis client certificate'),
  new Option('--sentinel-user <name>', 'user for the Sentinels (password: KVRAFT_REDIS_SENTINEL_PASSWORD)'),
  new Option('--sentinel-tls <mode>', 'whether the Sentinels use TLS (default: like Redis)').choices([
    'on',
    'off',
  ]),
  new Option('--sentinel-ca <file>', 'CA certificate for the Sentinels (default: --redis-ca)'),
  new Option('--sentinel-cert <file>', 'client certificate for the Sentinels (default: --redis-cert)'),
  new Option('--sentinel-key <file>', 'private key of that certificate (default: --redis-key)'),
];

export const redisOptions = (): Option[] => [
  databasesOption('databases to copy (default: the one in the URL, or all)'),
  ...connectionOptions(),
];

export const redisExportOptions = (): Option[] => [
  new Option('--follow', 'keep copying changes until Ctrl-C'),
  new Option('--force', 'export even if Redis seems to have newer or much more data, or another time'),
  new Option('--shared', 'allow other clients to write to Redis, in databases that are not exported'),
  ...connectionOptions(),
];

export const withPasswords = (options: RedisOptions): RedisOptions => ({
  ...options,
  defaultPassword: process.env['KVRAFT_REDIS_PASSWORD'] ?? '',
  sentinelPassword: process.env['KVRAFT_REDIS_SENTINEL_PASSWORD'] ?? '',
});
