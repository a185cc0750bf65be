import assert from 'node:assert/strict';
import { test } from 'node:test';
import { diskError } from '../../../storage/store/backend.ts';
import { DiskSpace } from './disk-space.ts';

const fault = (code: string | number, message: string): Error => Object.assign(new Error(message), { code });

test('clients learn why a disk rejects writes, and only the log says where its files are', () => {
  const cases = [
    [
      'log',
      fault('ENOSPC', "ENOSPC: no space left on device, open '/srv/my data/7'"),
      'ENOSPC: the disk is full',
    ],
    [
      'log',
      fault('EROFS', "EROFS: read-only file system, rename '/srv/a' -> '/srv/b'"),
      'EROFS: read-only file system',
    ],
    [
      'state',
      diskError(fault(5, 'Input/output error'), 'cannot open the state in /srv/my data'),
      'EIO: I/O error',
    ],
    [
      'state',
      diskError(fault('EMFILE', '/srv/lock cannot be opened'), 'cannot write'),
      'EMFILE: too many open files',
    ],
    ['log', new Error('/srv/log has gone'), "an unexpected error, which the server's log describes"],
  ] as const;
  for (const [part, error, reason] of cases) {
    const logged: string[] = [];
    const logger = { error: (_: object, line: string) => logged.push(line) };
    const store = { checkpointError: part === 'state' ? error : null };
    const space = new DiskSpace({ store, logger } as never);
    if (part === 'log') space.logError = error;
    space.tick();
    assert.equal(space.refusal, `cannot write the ${part}: ${reason}`);
    assert.ok(logged[0]?.endsWith(error.message));
  }
});
