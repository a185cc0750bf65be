/** This build runs on the directories that a release's `init --secure` writes. A record of them would expire with its certificates. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { kvraftIn, type Surroundings } from '../support/command.ts';
import { finalReleases, releasedBuild, whyNotBuildable } from '../support/released.ts';
import { root } from '../support/root.ts';
import { lost } from './interfaces/lost.ts';
import { Deployment, read } from './interfaces/secure-deployment.ts';

async function succeed(surroundings: Surroundings, line: string): Promise<string> {
  const { code, stdout, stderr } = await kvraftIn(surroundings, ...line.split(' '));
  assert.equal(code, 0, `kvraft ${line}: ${stderr}`);
  return stdout;
}

for (const { release, commit } of finalReleases) {
  const skip = whyNotBuildable(commit);

  test(`init --secure writes every file of release ${release}, with the same mode`, { skip }, async () => {
    await using released = new Deployment();
    await using today = new Deployment();
    await released.init(await releasedBuild(commit));
    await today.init(root);
    assert.deepEqual(lost(released.modes(), today.modes()), []);
  });

  test(
    `the units, credentials and certificate authority of release ${release} still work`,
    { skip },
    async () => {
      await using deployment = new Deployment();
      const { cwd } = deployment;
      await deployment.init(await releasedBuild(commit));
      await deployment.useFreePorts();

      // Server 0 keeps the certificate that the release issued, and server 1 gets one from this build.
      const [kept, replaced] = [0, 1].map((id) => read(deployment.path(`server-${id}/server.pem`)));
      await succeed({ cwd }, 'cert server 127.0.0.1');
      assert.notEqual(read(deployment.path('server-1/server.pem')), replaced);
      writeFileSync(deployment.path('server-0/server.pem'), kept!);

      await deployment.start('server-0/kvraft.service');
      await deployment.start('server-1/kvraft-1.service');
      await deployment.untilPrints('auth status --json', /"on":true/);
      const app = deployment.client('app');
      await succeed(app, 'put greeting hello --timeout 60s');
      assert.equal(await succeed(app, 'get greeting --timeout 60s'), 'hello');
      const flush = await kvraftIn(app, 'redis', 'FLUSHALL', '--timeout', '60s');
      assert.match(flush.stdout + flush.stderr, /no permissions/);

      await deployment.start('clients/backup/kvraft-backup.service');
      await deployment.untilPrints(`backup --list ${join(cwd, 'kvraft-backups')}`, /\d{4}-\d\d-\d\d/);

      await succeed({ cwd }, 'cert client reports');
      await succeed({ cwd }, 'cert server 127.0.0.1 --new');
      assert.equal(
        read(deployment.path('server-2/cluster-secret')),
        read(deployment.path('server-0/cluster-secret')),
      );
    },
  );
}
