import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { ownFilesIn } from '../install/bundle.ts';
import { hasOtherCa } from '../install/installed-files.ts';
import { Authority } from './authority.ts';
import { replaceAuthorities } from './bundles.ts';

test('a machine that has missed rotations of the CA accepts its bundle, and that of another cluster does not', async () => {
  const create = async (): Promise<string> => (await Authority.create()).certificateText;
  const [first, second, third, foreign] = await Promise.all([create(), create(), create(), create()]);
  using bundle = mkdtempDisposableSync(join(tmpdir(), 'bundle-'));
  for (const [version, pem] of [first, first + second, second, second + third, third].entries())
    replaceAuthorities(bundle.path, pem, version);
  const files = ownFilesIn(bundle.path);
  assert.equal(files['ca.pem'], third);
  assert.deepEqual(
    [first, second, third, foreign].map((pem) => hasOtherCa({ 'ca.pem': pem }, files)),
    [false, false, false, true],
  );
});
