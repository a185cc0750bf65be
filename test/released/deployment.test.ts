import assert from 'node:assert/strict';
import { test } from 'node:test';
import { chartValues } from './interfaces/chart-values.ts';
import { imageVariables } from './interfaces/image-variables.ts';
import { image } from './interfaces/image.ts';
import { firstBreak, firstBreakAfter } from './interfaces/planted.ts';

const SCHEMA = 'helm/kvraft/values.schema.json';
const VALUES = 'helm/kvraft/values.yaml';

test('the image has the variables, volumes, ports, user and commands of the recorded releases', async () =>
  assert.equal(await firstBreak(image), ''));

test('the image kvraft-redis reads the variables of the recorded releases', async () =>
  assert.equal(await firstBreak(imageVariables), ''));

test('the chart has the defaults and accepts the values of the recorded releases', async () =>
  assert.equal(await firstBreak(chartValues), ''));

test('the comparison detects planted breaks of the image', async () => {
  for (const [from, to, fault] of [
    [
      'IMAGE_CONFIG=/etc/kvraft/config.json \\\n  KVRAFT_PATH=/var',
      'PATH=/var',
      /KVRAFT_IMAGE_CONFIG.* is missing/,
    ],
    ['KVRAFT_PATH=/var/lib/kvraft', 'KVRAFT_PATH=/data', /KVRAFT_PATH.* is now "\/data"/],
    ['VOLUME /var/lib/kvraft', 'VOLUME /data', /VOLUME/],
    ['\nVOLUME /var', '\nVOLUME /var/lib/kvraft/wal /var', /VOLUME/],
    [' AS installed\n', ' AS installed\nVOLUME /data\n', /VOLUME/],
    [' 6379 ', ' ', /EXPOSE.*6379/],
    ['CMD ["server"]', 'USER 1001\nCMD ["server"]', /USER/],
    ['CMD ["server"]', 'WORKDIR /tmp\nCMD ["server"]', /WORKDIR/],
    ['"--", "kvraft"]', '"--", "kvraft", "server"]', /ENTRYPOINT/],
    ['CMD ["server"]', 'CMD server', /"CMD"/],
    ['\nHEALTHCHECK ', '\n# HEALTHCHECK ', /HEALTHCHECK/],
    ['KVRAFT_PATH=/data/kvraft', 'KVRAFT_PATH=/data', /redis ENV.*KVRAFT_PATH/],
    ['CMD ["redis-server"]', 'CMD ["valkey-server"]', /redis CMD/],
  ] as const)
    assert.match(await firstBreakAfter(image, ['Dockerfile', from, to]), fault);
});

test("the comparison detects planted breaks of the image's variables", async () => {
  for (const [from, to, fault] of [
    [' "VALKEY_$1"', '', /VALKEY_PASSWORD/],
    ['set -- ${REDIS_ARGS-} ', 'set -- ', /REDIS_ARGS/],
  ] as const)
    assert.match(await firstBreakAfter(imageVariables, ['redis-image/redis-server.sh', from, to]), fault);
});

test("the comparison detects planted breaks of the chart's values", async () => {
  for (const [file, from, to, fault] of [
    [VALUES, 'size: 10Gi', 'size: 20Gi', /storage: size: "10Gi" is now "20Gi"/],
    [SCHEMA, '"publicMetrics"', '"openMetrics"', /config.publicMetrics.*not in the schema/],
    [SCHEMA, '[1, 3, 5, 7, 9]', '[3, 5, 7, 9]', /values.replicas.* is now \[1\]/],
    [SCHEMA, '"maximum": 1900', '"maximum": 1899', /keyBytesMax.* is now \[1900\]/],
    [SCHEMA, '[MGTPE]i?', '[MGTPE]i', /storage.size.* is now \["10G"\]/],
    [SCHEMA, '["nodes", "zones"]', '["nodes", "zones", "racks"]', /"path":"values".*refused/],
  ] as const)
    assert.match(await firstBreakAfter(chartValues, [file, from, to]), fault);
});

test('the comparison allows new variables, ports and choices', async () => {
  assert.equal(
    await firstBreakAfter(image, ['Dockerfile', '\nEXPOSE 2379', '\nENV A=b\nEXPOSE 26379 2379']),
    '',
  );
  assert.equal(await firstBreakAfter(chartValues, [SCHEMA, '7, 9]', '7, 9, 11]']), '');
});
