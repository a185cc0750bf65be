import assert from 'node:assert/strict';
import { test } from 'node:test';
import { whyWithout } from '../support/programs.ts';
import { chartObjects } from './interfaces/chart-objects.ts';
import { firstBreak, firstBreakAfter } from './interfaces/planted.ts';

const skip = whyWithout('helm');

test(
  'the chart renders the names, selectors and volume claims of the recorded releases',
  { skip },
  async () => assert.equal(await firstBreak(chartObjects), ''),
);

test("the comparison detects planted breaks of the chart's objects", { skip }, async () => {
  for (const [file, from, to, fault] of [
    ['services.yaml', '}}-servers', '}}-peers', /Service\/shop-servers: .* is missing/],
    ['services.yaml', 'name: log,', 'name: peer,', /ports: \{ name: log/],
    ['_helpers.tpl', 'or .Chart.IsRoot', 'or true', /StatefulSet\/shop-kvraft: .* is missing/],
    ['_helpers.tpl', 'matchLabels: { ', 'matchLabels: { tier: db, ', /StatefulSet\/shop: fixed: .*tier: db/],
    ['stateful-set.yaml', 'name: data\n', 'name: state\n', /volumeClaimTemplates.*name: state/],
    [
      'stateful-set.yaml',
      'name: data\n',
      'name: data\n        labels: { a: b }\n',
      /volumeClaimTemplates.*a: b/,
    ],
    ['stateful-set.yaml', 'mountPath: /var/lib/kvraft', 'mountPath: /data', /mounts: .*name: data/],
    [
      'stateful-set.yaml',
      'value: /var/lib/kvraft }',
      'value: /var/lib/kvraft/data }',
      /paths: .*KVRAFT_PATH/,
    ],
    ['stateful-set.yaml', 'key: cluster-secret', 'key: secret', /names: cluster-secret/],
    ['stateful-set.yaml', '.Values.podAnnotations', '.Values.annotations', /values: my-pod-annotation/],
    ['backup.yaml', '}}-backups', '}}-archive', /PersistentVolumeClaim\/shop-store-backups: .* is missing/],
  ] as const)
    assert.match(await firstBreakAfter(chartObjects, [`helm/kvraft/templates/${file}`, from, to]), fault);
});
