import type { Command } from 'commander';
import { secretsOf } from '../../server/security/cluster-secret.ts';
import { newSecret, SECRET_FILE } from '../../operations/config/new-config.ts';
import { newestBundle, nextVersion, readText, replaceKeys } from '../../operations/secure/bundles.ts';
import { serverDirectory } from '../../operations/secure/cluster-directory.ts';
import { ManagedCluster, type ManagedOptions } from '../../operations/secure/managed-cluster.ts';
import { addManagedOptions } from './options.ts';

export function registerSecret(program: Command): void {
  const group = program
    .command('secret')
    .summary('rotate the secret')
    .description('manage the secret with which the servers authenticate each other');
  addManagedOptions(group.command('rotate'))
    .description('replace the cluster secret on all servers, without a restart')
    .action(rotate);
}

/** All servers learn the new secret before any forgets the old one, so that they can connect at every moment. */
async function rotate(options: ManagedOptions): Promise<void> {
  const cluster = await ManagedCluster.open(options);
  const { root, servers } = cluster;
  cluster.requireBundles();
  const use = async (secrets: readonly string[], done: string): Promise<void> => {
    const [files, version] = [{ [SECRET_FILE]: `${secrets.join('\n')}\n` }, nextVersion(root)];
    for (const { id } of servers) replaceKeys(serverDirectory(root, id), files, version);
    const failed = await cluster.push(['secret'], done);
    if (failed.length > 0) throw cluster.unfinished(failed, 'kvraft secret rotate');
  };
  const known = secretsOf(readText(newestBundle(root), SECRET_FILE));
  // With two secrets, an earlier run has chosen the new one.
  const both = known.length > 1 ? known : [...known, newSecret().trim()];
  await use(both, 'accepts the old and the new secret');
  await use(both.slice(-1), 'accepts only the new secret');
}
