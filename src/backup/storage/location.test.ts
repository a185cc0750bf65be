import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseS3Url } from './location.ts';

test('an S3 key is literal, and other URLs are not mistaken for paths', () => {
  assert.deepEqual(parseS3Url('s3://b'), { bucket: 'b', key: '' });
  assert.deepEqual(parseS3Url('S3://b.c/a %20?#/x'), { bucket: 'b.c', key: 'a %20?#/x' });
  for (const path of ['-', 's3', 'a/b.kvb', 'C://backups']) assert.equal(parseS3Url(path), null);
  for (const url of ['s3://', 's3:///x', 's3://id:secret@b/x', 'gs://b/x'])
    assert.throws(() => parseS3Url(url), { code: 'INVALID_ARGUMENT' });
});
