/** Kills servers while the records of release 1 are being migrated. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { test } from 'node:test';
import { createPrng } from '#dist/base/prng.js';
import { connect, type Client } from '#dist/client/index.js';
import { checkFilled, fill } from './filled-keys.ts';
import { MixedCluster } from './mixed-cluster.ts';
import { kvraft } from '../../support/command.ts';
import { soak } from '../../support/full.ts';
import { until } from '../../support/processes.ts';
import { RELEASE_1, releasedBuild, whyNotBuildable } from '../../support/released.ts';
import { root } from '../../support/root.ts';

const skip = soak ? whyNotBuildable(RELEASE_1) : 'only in the soak';
const today = root;
const KEYS = Number(process.env['KVRAFT_TEST_KEYS'] ?? 200_000);
const KILLS = 20;
/** The maximum number of records that one log entry migrates. */
const RECORDS_PER_ENTRY = 1_000;

/** Returns a hash of all prefilled keys with their values, versions and flags, in key order. */
async function digest(client: Client): Promise<string> {
  const hash = createHash('sha256');
  for await (const { key, value, version, flags } of client.range({ prefix: 'filled/' }))
    hash.update(`${key} ${version} ${flags} ${value.length} `).update(value);
  return hash.digest('hex');
}

test(
  `a migration of ${KEYS} keys, killed at ${KILLS} moments, loses and changes nothing`,
  { skip },
  async () => {
    const prng = createPrng(26);
    await using cluster = await MixedCluster.start('raft', await releasedBuild(RELEASE_1));
    const { servers } = cluster;
    const addresses = servers.servers.map(({ ClientPort }) => `127.0.0.1:${ClientPort}`);
    await using client = await connect({ servers: addresses, timeout: 60_000 });
    await fill(client, KEYS);
    const before = await digest(client);
    for (const id of servers.ids) await cluster.change(id, today);

    const finished = await kvraft('upgrade', '--finish', '--config', servers.configFile);
    assert.equal(finished.code, 0, finished.stderr);
    const applied = async (): Promise<number> =>
      (await servers.status(await servers.leader()))?.lastApplied ?? 0;
    const entriesPerKill = Math.floor(KEYS / RECORDS_PER_ENTRY / KILLS);
    let interrupted = 0;
    for (let kill = 0; kill < KILLS; kill++) {
      const from = await applied();
      const at = from + prng.below(2 * entriesPerKill + 1);
      await until(
        'the migration makes progress',
        async () => (await applied()) >= at || !(await isMigrating()),
      );
      if (await isMigrating()) interrupted++;
      // Kill either all servers or one.
      const lost = prng.chance(0.4) ? servers.ids : [prng.below(servers.ids.length)];
      const others = servers.ids.filter((id) => !lost.includes(id));
      await servers.kill('SIGKILL', ...lost);
      // The others are paused, or they would finish the migration during a few restarts.
      for (const id of others) servers.signal('SIGSTOP', id);
      servers.start(...lost);
      for (const id of lost) await until('the server has restarted', () => servers.status(id));
      for (const id of others) servers.signal('SIGCONT', id);
    }
    async function isMigrating(): Promise<boolean> {
      return (await servers.status(await servers.leader()))?.migrating !== false;
    }
    assert(interrupted >= KILLS / 2, `only ${interrupted} kills happened during the migration`);
    await until('the migration is done', async () => !(await isMigrating()), 600_000);

    await checkFilled(client, KEYS);
    assert.equal(await digest(client), before);
    await servers.converged();
    await servers.kill('SIGTERM', ...servers.ids);
    for (const id of servers.ids) {
      const check = await kvraft('check-store', join(servers.folder, 'data', `server-${id}`));
      assert.equal(check.code, 0, check.stderr);
    }
  },
);
