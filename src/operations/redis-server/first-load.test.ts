import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { KvraftError } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { failLoad } from './first-load.ts';
import { startMember, type Launcher, type MemberSetup } from './member-start.ts';
import { translate } from './translate.ts';
import { Volume } from './volume.ts';

const volume = { directory: tmpdir(), isLoaded: false, discardLoad: () => undefined };
const ADVICE = /Give .+ more than its [^]*the next start loads them/;
const systemError = (code: string) => Object.assign(new Error(`${code}: write`), { code });

test('a load that lacks space gives advice, whichever write has failed', () => {
  const full = ['ENOSPC', 'EDQUOT'].map(systemError);
  const wrapped = full.map((cause) => new KvraftError('NO_SPACE', cause.message, { cause }));
  for (const error of [...full, ...wrapped])
    assert.throws(
      () => failLoad(error, volume),
      (failure) => {
        assert.ok(failure instanceof KvraftError);
        assert.equal(failure.code, 'NO_SPACE');
        assert.ok(failure.message.startsWith(error.message));
        return ADVICE.test(failure.message);
      },
    );
});

test('an unexpected error of a load keeps its stack trace', () => {
  for (const error of [new TypeError('a bug'), systemError('EBADF')])
    assert.throws(
      () => failLoad(error, volume),
      (failure) => failure === error,
    );
});

for (const step of ['prepare', 'mark', 'launch'])
  test(`a disk that is full before the first load gives the same advice: ${step}`, async (t) => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'kvraft-first-load-'));
    const empty = new Volume(directory.path);
    empty.machine.vfs.makeDirectory(dirname(empty.singleFile));
    const write = (name: string): void => {
      if (name === step) throw systemError('ENOSPC');
    };
    t.mock.method(empty, 'mark', () => write('mark'));
    const prepare = async () => (write('prepare'), async () => write('launch'));
    const logger = FailureLog.of(silentLogger, nodeClock);
    const setup = { volume: empty, translation: translate([], directory.path), logger } as MemberSetup;
    await assert.rejects(startMember(setup, { prepare } as unknown as Launcher), {
      code: 'NO_SPACE',
      message: ADVICE,
    });
  });
