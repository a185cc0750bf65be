import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { loadFailure } from './first-load.ts';

const volume = { directory: tmpdir(), isLoaded: false };
const systemError = (code: string) => Object.assign(new Error(`${code}: write`), { code });

test('a load that lacks space gives advice, whichever write has failed', () => {
  const full = ['ENOSPC', 'EDQUOT'].map(systemError);
  const wrapped = full.map((cause) => new KvraftError('NO_SPACE', cause.message, { cause }));
  for (const error of [...full, ...wrapped]) {
    const failure = loadFailure(error, volume);
    assert.ok(failure instanceof KvraftError);
    assert.equal(failure.code, 'NO_SPACE');
    assert.ok(failure.message.startsWith(error.message));
    assert.match(failure.message, /Give .+ more than its [^]*the next start loads them/);
  }
});

test('an unexpected error of a load keeps its stack trace', () => {
  for (const error of [new TypeError('a bug'), systemError('EBADF')])
    assert.equal(loadFailure(error, volume), error);
});
