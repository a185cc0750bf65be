/** The options of the import, and those that the export shares. */
import { Option } from 'commander';
import { trimWord } from '../../../common/input/words.ts';
import { parseDatabase } from '../../client/redis-command.ts';

export interface RedisOptions {
  readonly timeout: number;
  readonly db?: readonly number[];
  readonly redisCa?: string;
  readonly redisCert?: string;
  readonly redisKey?: string;
}

export interface ImportOptions extends RedisOptions {
  readonly existing: 'keep' | 'replace';
  readonly deleteOthers?: true;
  readonly check?: true;
  readonly follow?: true;
  readonly ignoreWrites?: readonly string[];
  readonly startOver?: true;
  readonly detach?: true;
}

export const redisOptions = (): Option[] => [
  new Option('--db <number,…>', 'databases to copy (default: the one in the URL, or all)').argParser(
    (text) => [...new Set(text.split(',').map(trimWord).map(parseDatabase))],
  ),
  new Option('--redis-ca <file>', 'CA certificate for TLS connections to Redis'),
  new Option('--redis-cert <file>', 'client certificate for Redis'),
  new Option('--redis-key <file>', 'private key of the Redis client certificate'),
];
