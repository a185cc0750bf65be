import type { Command } from 'commander';
import { registerImportEtcd } from '../import/etcd/import-etcd.ts';
import { registerImportRedis } from './import-redis.ts';

/** Each store has a subcommand and a directory. The files beside this one are not specific to any store. */
export function registerImport(program: Command): void {
  const parent = program
    .command('import')
    .summary('copy from etcd or Redis')
    .description('import data from another store');
  registerImportEtcd(parent);
  registerImportRedis(parent);
}
