/** Records an encrypted backup, and continuous backups with and without encryption. */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import type { Command } from '../../../support/command.ts';
import { restorable, startBackup, succeeds } from '../../../support/continuous-backup.ts';
import { until } from '../../../support/processes.ts';
import { observeRestored, type RestorePoint } from '../backups.ts';
import { sendRedis, type Probes } from '../cluster-state.ts';
import { addKeys, addRoles, completeImport, joinProbes } from './cluster-state.ts';
import { clientOf, runAllCommands, startOne } from './collections.ts';
import { inFolder } from './files.ts';
import { addRedisState, addRuleUsers } from './redis-state.ts';
import { saveJson } from './save.ts';

const [PLAIN, ENCRYPTED, FILE, KEY] = ['continuous', 'encrypted', 'backup.kvb.age', 'key.txt'];
/** The time to restore is this far from the writes on both sides, which is more than the cluster's clock can be off. */
const MARGIN_MS = 100;

export async function recordBackups(file: string): Promise<void> {
  const { ports, ...started } = await startOne();
  await using cluster = started.cluster;
  const client = await clientOf(ports);
  const identity = await generateIdentity();
  const encryption = ['--recipient', await identityToRecipient(identity)];
  const points: RestorePoint[] = [];
  const addPoint = async (probes: Probes, ...restores: (readonly string[])[]): Promise<void> => {
    // Backups have no history.
    const reads = probes.reads.filter(({ at }) => at === undefined);
    points.push({ restores, reads, data: await observeRestored(client, ports, reads) });
  };

  await inFolder(file, async (folder) => {
    const commands = new Map<string, Command>();
    const stored = async (): Promise<void> => {
      const { version } = await client.status();
      for (const name of commands.keys()) await restorable(join(folder, name), version);
    };
    const start = async (name: string, ...options: string[]): Promise<void> => {
      mkdirSync(join(folder, name));
      commands.set(name, startBackup(cluster, join(folder, name), ...options));
      await stored();
    };
    writeFileSync(join(folder, KEY), `${identity}\n`);
    await addRoles(client);
    await addRuleUsers(ports);
    await client.settings.set('redisWorkMsBase', 700);
    const inSnapshot = joinProbes(
      await completeImport(client),
      await addKeys(client, ports, 'snapshot/'),
      await addRedisState(client, ports, 'snapshot'),
    );
    await start(PLAIN);

    await client.settings.set('etcdTransactionOpsMax', 256);
    const probes = joinProbes(
      inSnapshot,
      await addRedisState(client, ports, 'logged'),
      await addKeys(client, ports, 'logged/'),
    );
    // The next write follows at once, so that this version is in the middle of a segment.
    await addPoint(probes, [PLAIN, '--to', `${(await client.status()).version}`]);

    await runAllCommands(ports);
    // While a quota turns the history off, the compaction would erase the log.
    const quotas = await client.quotas.list();
    for (const { prefix } of quotas) await client.quotas.remove(prefix);
    await stored();
    await succeeds('compact', '--yes', '--config', cluster.configFile);
    // The cluster keeps its log for only one location, so the compaction could have overtaken a second one.
    await start(ENCRYPTED, ...encryption);
    for (const { prefix } of quotas) await client.quotas.set(prefix, { history: false });
    await client.put('before the mistake', 'a');
    const timeMs = Date.now() + MARGIN_MS;
    await succeeds('backup', join(folder, FILE), ...encryption, '--config', cluster.configFile);
    await addPoint(probes, [PLAIN, '--to', new Date(timeMs).toISOString()], [FILE, '--identity', KEY]);
    await until('the time to restore has passed', async () => Date.now() > timeMs + MARGIN_MS);

    await sendRedis(client, 2, [['FLUSHDB']]);
    await client.put('after the mistake', 'a');
    await addPoint(probes, [ENCRYPTED, '--identity', KEY]);
    await stored();
    for (const command of commands.values()) {
      command.process.kill('SIGTERM');
      assert.doesNotMatch((await command.ended()).stderr, /warning/);
    }
    const about = 'An encrypted backup, and continuous backups with and without encryption.';
    await saveJson(file, { about, recordedAtMs: Date.now(), points });
  });
}
