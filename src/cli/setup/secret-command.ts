import type { Command } from 'commander';
import { rotateSecret } from '../../operations/secure/renewal.ts';
import { addManagedOptions, type ManagedOptions } from './options.ts';
import { locate } from './cluster-directory.ts';
import { runChange } from '../program/change.ts';

export function registerSecret(program: Command): void {
  const group = program
    .command('secret')
    .summary('rotate the secret')
    .description('manage the secret with which the servers authenticate each other');
  addManagedOptions(group.command('rotate'))
    .description('replace the cluster secret on all servers, without a restart')
    .action((options: ManagedOptions) =>
      runChange(options, (change) => rotateSecret(locate(options, change))),
    );
}
