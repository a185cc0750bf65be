import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { diskError, lacksSpace } from './backend.ts';

test('only a full disk or a used reserve calls for more space', () => {
  const failure = (code: string | number) => diskError(Object.assign(new Error('failed'), { code }), 'write');
  const codes = ['ENOSPC', 28, 'EDQUOT', 'EIO', 'EROFS', 'EACCES', 'EMFILE', 'EINVAL'];
  assert.deepEqual(
    codes.filter((code) => lacksSpace(failure(code))),
    ['ENOSPC', 28, 'EDQUOT'],
  );
  assert.ok(lacksSpace(new KvraftError('NO_SPACE', 'the disk is nearly full')));
  assert.ok(!lacksSpace(new KvraftError('STOPPED', 'the server has stopped')));
});
