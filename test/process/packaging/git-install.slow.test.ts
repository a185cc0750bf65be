import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { assertRuns, install, installClient, pack } from '../../support/installed.ts';
import { root } from '../../support/root.ts';

test('the package builds and runs when it is installed from git', async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  context.after(() => rmSync(folder, { recursive: true, force: true }));
  const { client } = await pack(folder);
  const project = await install(folder, 'git', `git+${pathToFileURL(root).href}`);
  await assertRuns(project, await installClient(folder, client));
});
