import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { root } from '../support/root.ts';
import { interfaces } from './interfaces/all.ts';
import { answersTo } from './interfaces/interface.ts';
import { answersOf, interfacesOf, releases, type Answered } from './interfaces/records.ts';
import { lost } from './interfaces/lost.ts';
import { Subject } from './interfaces/subject.ts';

const REQUEST_CHARS_MAX = 200;

function faultsOf({ request, answer }: Answered, today: unknown): string[] {
  const text = JSON.stringify(request);
  const asked = text.length > REQUEST_CHARS_MAX ? `${text.slice(0, REQUEST_CHARS_MAX)}…` : text;
  return today instanceof Error ? [`${asked} fails: ${today.message}`] : lost(answer, today, [asked]);
}

function assertNone(faults: readonly string[], users: string): void {
  assert.ok(faults.length === 0, `this breaks ${users}:\n${faults.join('\n')}`);
}

for (const release of releases) {
  describe(`programs written for release ${release} still work`, () => {
    // Each release gets a new cluster, as its recording did: the status shows earlier requests, such as a backup.
    let subject: Subject;
    before(async () => {
      subject = await Subject.start(root);
    });
    after(() => subject[Symbol.asyncDispose]());

    const recorded = interfacesOf(release);
    const positionOf = (name: string): number => interfaces.findIndex((each) => each.name === name);
    for (const name of recorded.toSorted((a, b) => positionOf(a) - positionOf(b))) {
      const asked = interfaces[positionOf(name)];
      test(name, { skip: asked?.whyUnavailable?.() ?? false }, async () => {
        assert.ok(asked, `no interface replays the requests of ${name}.json`);
        const answered = answersOf(release, name);
        const requests = answered.map(({ request }) => request);
        const answers = await answersTo(asked, requests, subject);
        assertNone(
          answered.flatMap((each, at) => faultsOf(each, answers[at])),
          asked.users,
        );
      });
    }
  });
}
