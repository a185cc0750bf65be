import assert from 'node:assert/strict';
import { existsSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { runTranscript } from '#test/support/replication/raft/transcript.js';

/** Finds the package root. Compiled tests run from a build directory, but the scenarios stay with the sources. */
function packageRoot(): string {
  let directory = import.meta.dirname;
  while (!existsSync(join(directory, 'package.json'))) directory = dirname(directory);
  return directory;
}

const testdata = join(packageRoot(), 'src/replication/raft/test/testdata');
const isUpdate = process.env['UPDATE_TRANSCRIPTS'] === '1';

for (const name of readdirSync(testdata).filter((file) => file.endsWith('.txt'))) {
  test(`transcript ${name}`, () => {
    const path = join(testdata, name);
    const expected = readFileSync(path, 'utf8');
    const actual = runTranscript(expected);
    if (isUpdate) writeFileSync(path, actual);
    else assert.equal(actual, expected, 'set UPDATE_TRANSCRIPTS=1 to regenerate the transcript');
  });
}

test('at least ten transcripts are found', () => {
  assert.ok(readdirSync(testdata).length >= 10);
});
