import type { Command } from 'commander';
import { registerImportEtcd } from './import-etcd.ts';
import { registerImportRedis } from './import-redis.ts';

export function registerImport(program: Command): void {
  const parent = program
    .command('import')
    .summary('copy from etcd or Redis')
    .description('import data from a running etcd or Redis; to read a file, use kvraft load');
  registerImportEtcd(parent);
  registerImportRedis(parent);
}
