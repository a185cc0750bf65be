import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import type { HoldingPage } from '#dist/api/http/holders.js';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { releasedBuild, finalReleases, whyNotBuildable } from '../../support/released.ts';

const OLD = 0;
const NEW = 1;

for (const { release, commit } of finalReleases) {
  const skip = whyNotBuildable(commit);
  test(`named clients work in a cluster with a server of release ${release}`, { skip }, async () => {
    const ports = await freePorts(2);
    await using cluster = await ProcessCluster.create(2, {}, (id) => ({ HttpPort: ports[id] }));
    const build = await releasedBuild(commit);
    // A cluster of the released version is upgraded by half.
    for (const id of cluster.ids) cluster.builds.set(id, build);
    cluster.startAll();
    await cluster.leader();
    await cluster.kill('SIGTERM', NEW);
    cluster.builds.delete(NEW);
    cluster.start(NEW);
    const read = async (id: number, path: string): Promise<string> =>
      (await fetch(`http://127.0.0.1:${ports[id]}/v1/cluster/${path}`)).text();
    const open = (id: number) =>
      connect({
        servers: `127.0.0.1:${cluster.address(id).ClientPort}`,
        name: `client of ${id}`,
        ...{ learnServers: false, connectTimeout: 60_000, timeout: 60_000 },
      });

    await using ofOld = await open(OLD);
    await using ofNew = await open(NEW);
    await using first = await ofOld.lease({ ttl: 600_000 });
    await using second = await ofNew.lease({ ttl: 600_000 });
    await ofOld.put('a', '1', { lease: first });
    await ofNew.put('b', '2', { lease: second });
    assert.ok((await ofOld.get('b'))?.ttl, 'the older server knows the lease');
    await cluster.converged();

    const { rows } = JSON.parse(await read(NEW, 'holders?what=leases')) as HoldingPage;
    assert.deepEqual(
      rows.map(({ clientName }) => clientName),
      [`client of ${OLD}`, `client of ${NEW}`],
    );
    await until('a request has a name', async () => (await read(NEW, 'slow')).includes(`client of ${NEW}`));
  });
}
