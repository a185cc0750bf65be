import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Authority } from '../../support/common/tls/authority.ts';
import { openTls } from '#dist/common/tls/open-tls.js';
import { assertRuns, install, installClient, pack, run } from '../../support/installed.ts';
import { root } from '../../support/root.ts';
import { otherRuntimes, skipWithout } from '../../support/platforms.ts';
import { ProcessCluster } from '../../support/processes.ts';

const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(folder, { recursive: true, force: true }));

let project: string;
let application: string;
before(async () => {
  const { whole, client } = await pack(folder);
  project = await install(folder, 'whole', whole, '@types/node@26');
  application = await installClient(folder, client);
});

test('the client package installs no dependencies', () => {
  const names = readdirSync(join(application, 'node_modules')).filter((name) => !name.startsWith('.'));
  assert.deepEqual(names, ['kvraft-client']);
});

test("a TypeScript program compiles against the package's types and runs", async () => {
  cpSync(join(root, 'test', 'third-party', 'installed', 'consumer'), project, { recursive: true });
  await run(project, process.execPath, [join(root, 'node_modules', 'typescript', 'bin', 'tsc'), '-p', '.']);
  assert.equal(await run(project, process.execPath, ['dist/main.js']), 'hello from a program\n');
});

test('the package runs a cluster, with its commands and its client', () => assertRuns(project, application));

for (const { name, file, args } of otherRuntimes) {
  test(`the client works in ${name}, also with TLS`, { skip: skipWithout(file) }, async () => {
    const authority = await Authority.create(folder);
    const tls = await authority.issue(name, { hosts: ['127.0.0.1'] });
    for (const isSecured of [false, true]) {
      await using cluster = await ProcessCluster.create(1, isSecured ? { tls } : {});
      if (isSecured) cluster.tls = await openTls(tls);
      cluster.startAll();
      await cluster.leader();
      const environment = {
        SERVERS: `127.0.0.1:${cluster.address(0).ClientPort}`,
        ...(isSecured && { CA: tls.ca }),
      };
      assert.equal(await run(application, file, [...args, 'client.mjs'], environment), 'done\n');
    }
  });
}
