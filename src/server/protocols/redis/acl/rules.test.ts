import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { lineOf } from './descriptions.ts';
import { applyRules, RuleError } from './rules.ts';

const WORDS =
  'on off nopass reset resetpass resetkeys resetchannels allkeys allchannels allcommands nocommands +@all -@all +@read -@dangerous +get -set +config|get -config +select|0 >a <a ~* &*';

const rule = fc.oneof(
  { weight: 8, arbitrary: fc.constantFrom(...WORDS.split(' ')) },
  { weight: 4, arbitrary: fc.stringMatching(/^(~|%R~|%W~|%RW~|&)[ab*?[\]\\^-]{0,4}$/) },
  fc.stringMatching(/^[-+~%&><#!(@]?[ -~]{0,8}$/),
);

test('any rules are refused, or give a user whose line in an ACL file gives the same user', async () => {
  const options = { grantsChannels: false };
  await fc.assert(
    fc.property(fc.array(rule, { maxLength: 8 }), (rules) => {
      let user;
      try {
        user = applyRules(null, rules, options);
      } catch (error) {
        return assert.ok(error instanceof RuleError);
      }
      const line = lineOf('a', user);
      assert.equal(lineOf('a', applyRules(null, line.split(' ').slice(2), options)), line);
    }),
    { numRuns: 3_000 },
  );
});
