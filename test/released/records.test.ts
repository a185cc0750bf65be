import assert from 'node:assert/strict';
import { test } from 'node:test';
import { OLDEST_RELEASE } from '#dist/common/releases.js';
import { accidentalProblems, fieldsOf } from './interfaces/interface.ts';
import { answersOf, interfacesOf, releases, textOf } from './interfaces/records.ts';

test('the records begin with the oldest supported release', () =>
  assert.equal(releases[0], String(OLDEST_RELEASE)));

test('the recorder writes JSON that contains the same requests and responses', () => {
  for (const release of releases)
    for (const name of interfacesOf(release)) {
      const answered = answersOf(release, name);
      assert.deepEqual(JSON.parse(textOf(answered)), answered);
    }
});

test('the recorder finds the problems that an interface does not provoke', () => {
  const status = { problems: [{ code: 'etcd-alarm' }, { code: 'logins-failing' }] };
  for (const answer of [{ output: fieldsOf([status]) }, fieldsOf(status), { output: [status] }])
    assert.deepEqual(accidentalProblems({ problems: ['etcd-alarm'] }, answer), ['logins-failing']);
  assert.deepEqual(accidentalProblems({}, fieldsOf({ problems: [] })), []);
});
