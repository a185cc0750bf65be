import assert from 'node:assert/strict';
import { test } from 'node:test';
import { proxyFor } from './s3-network.ts';

const proxyOf = (env: NodeJS.ProcessEnv, host = 'bucket.s3.example'): string | undefined =>
  proxyFor(env, 'https', host, 443)?.origin;

test('the variables select a proxy as in the AWS CLI', () => {
  assert.equal(proxyOf({ HTTPS_PROXY: 'proxy:3128' }), 'http://proxy:3128');
  assert.equal(proxyOf({ HTTPS_PROXY: 'http://upper', https_proxy: 'https://lower' }), 'https://lower');
  assert.equal(proxyOf({ HTTPS_PROXY: 'http://upper', https_proxy: '' }), undefined);
  assert.equal(proxyOf({ HTTP_PROXY: 'http://proxy', ALL_PROXY: 'socks5://proxy' }), undefined);
  assert.equal(proxyOf({ HTTPS_PROXY: 'http://proxy' }, 'localhost'), undefined);
  assert.equal(proxyOf({ HTTPS_PROXY: 'http://127.0.0.1' }, 'localhost'), 'http://127.0.0.1');
  assert.throws(
    () => proxyOf({ HTTPS_PROXY: 'socks5://ada:secret@proxy' }),
    /^(?!.*secret).*HTTPS_PROXY must/,
  );
});

test('NO_PROXY exempts hosts and their subdomains', () => {
  const HTTPS_PROXY = 'http://proxy';
  for (const NO_PROXY of ['*', 'other, S3.example', '.example', '*.example', 'bucket.s3.example:443'])
    assert.equal(proxyOf({ HTTPS_PROXY, NO_PROXY }), undefined, NO_PROXY);
  for (const NO_PROXY of ['', ',', '3.example', 'bucket', 's3.example:9000'])
    assert.equal(proxyOf({ HTTPS_PROXY, NO_PROXY }), HTTPS_PROXY, NO_PROXY);
  for (const NO_PROXY of ['fd00::1', '[fd00::1]:443'])
    assert.equal(proxyOf({ HTTPS_PROXY, NO_PROXY }, 'fd00::1'), undefined);
});
