/** The options of `kvraft export redis`. `kvraft export` loads this file even when it writes to a file. */
import { Option } from 'commander';
import { redisOptions, type RedisOptions } from '../options.ts';

export interface RedisExportOptions extends RedisOptions {
  readonly follow?: true;
  readonly overwrite?: true;
  readonly force?: true;
  readonly shared?: true;
  readonly quiet?: true;
}

export const redisExportOptions = (): Option[] => [
  new Option('--follow', 'keep copying changes until Ctrl-C'),
  new Option('--force', 'export even if Redis seems to have newer or much more data, or another time'),
  new Option('--shared', 'allow other clients to write to Redis, in databases that are not exported'),
  ...redisOptions(),
];
