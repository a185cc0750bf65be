import assert from 'node:assert/strict';
import { test } from 'node:test';
import { incompatibleTypes } from './interfaces/compatible-types.ts';
import { missingAtRunTime, withInstances } from './interfaces/instances.ts';
import { releases } from './interfaces/records.ts';

const incompatible = incompatibleTypes(releases);

for (const release of releases) {
  test(`the declarations have every type and member of release ${release}`, () =>
    assert.deepEqual(incompatible.get(release), []));
}

test('the exports and their instances have every recorded member at run time', () =>
  withInstances(async (instances) => {
    for (const release of releases) {
      const missing = await missingAtRunTime(release, instances);
      assert.deepEqual({ release, missing }, { release, missing: [] });
    }
  }));
