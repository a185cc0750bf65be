import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { root } from '../../support/root.ts';

const skip = !existsSync(join(root, '.git')) && 'needs a clone';

const git = (args: readonly string[], input = ''): string[] =>
  execFileSync('git', args, { cwd: root, input, encoding: 'utf8', maxBuffer: 2 ** 26 })
    .trim()
    .split('\n');

test('a checkout with the defaults of Git for Windows has the committed bytes', { skip }, (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  context.after(() => rmSync(directory, { recursive: true }));
  git([
    '-c',
    'core.autocrlf=true',
    '-c',
    'core.eol=crlf',
    'checkout-index',
    '--all',
    `--prefix=${directory}/`,
  ]);
  const files = git(['ls-files', '--stage']).map(
    (line) => line.split(/\s/) as [string, string, string, string],
  );
  const paths = files.map(([, , , name]) => join(directory, name));
  const hashes = git(['hash-object', '--no-filters', '--stdin-paths'], paths.join('\n'));
  const changed = files.filter(([, hash], at) => hash !== hashes[at]).map(([, , , name]) => name);
  assert.deepEqual(changed, []);
});
