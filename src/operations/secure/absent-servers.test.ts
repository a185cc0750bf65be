/** The checks that must not take a slow server for an absent one. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { silentReporter } from '../../common/reporter.ts';
import { plainServers } from '../../server/config/plain-config.ts';
import { Patience } from '../admin/patience.ts';
import { checkClients } from './finish-adoption.ts';
import type { LocatedCluster } from './managed-cluster.ts';
import { provisionAll } from './provision.ts';

/** A cluster that reports these rows, and fails unless it is asked with unlimited patience. */
function clusterOf(t: TestContext, ...rows: object[]): LocatedCluster {
  const unlimited = Patience.unlimited();
  t.mock.method(Patience, 'unlimited', () => unlimited);
  const connect = async (patience?: Patience) => {
    assert.equal(patience, unlimited);
    return { status: async () => ({ rows }) } as never;
  };
  return { root: '', isDryRun: true, reporter: silentReporter, connect };
}

test('an adoption is finished without the status of a server only by force', async (t) => {
  const cluster = clusterOf(t, { id: 0, up: true, legacy: { clients: [] } }, { id: 1, up: false });
  await assert.rejects(checkClients(cluster, {}), /no status from server 1,.*--force/);
  await checkClients(cluster, { force: true });
});

test('the bundles for a restore are refused if a slow server has data', async (t) => {
  const cluster = clusterOf(t, { id: 0, up: true, lastApplied: 1 });
  await assert.rejects(
    provisionAll(cluster, plainServers(['a']), { days: 1 }),
    /server 0 is running with data/,
  );
});
