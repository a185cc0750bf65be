import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { loadPageModule } from '../support/page-modules.ts';

const { applyEdit, withLineFeeds } = await loadPageModule<{
  readonly applyEdit: (text: string, shown: string, caret: number) => string;
  readonly withLineFeeds: (text: string) => string;
}>('web/console/value/line-ends.ts');
const { jsonFaultOf } = await loadPageModule<{
  readonly jsonFaultOf: (text: string) => { line: number; column: number; reason: string } | null;
}>('web/console/value/json-fault.ts');

const sequenceOf = (...units: string[]) => fc.array(fc.constantFrom(...units), { maxLength: 8 });

test('an edit keeps all bytes before and after it, with any mix of line ends', async () => {
  const stored = sequenceOf('a', '\ufeff', '\r\n', '\n', '\r').map((units) => units.join(''));
  await fc.assert(
    fc.property(stored, fc.nat(), fc.nat(), sequenceOf('x', '\n'), (text, a, b, typedUnits) => {
      const units = text.match(/\r\n|./gs) ?? [];
      const [from = 0, to = 0] = [a, b].map((at) => at % (units.length + 1)).sort((a, b) => a - b);
      const [head, tail, typed] = [
        units.slice(0, from).join(''),
        units.slice(to).join(''),
        typedUnits.join(''),
      ];
      const shown = withLineFeeds(head) + typed + withLineFeeds(tail);
      const edited = applyEdit(text, shown, from + typed.length);
      assert.equal(withLineFeeds(edited), shown);
      assert.ok(edited.startsWith(head) && edited.endsWith(tail), JSON.stringify(edited));
    }),
    { seed: 7, numRuns: 5_000 },
  );
  assert.equal(
    applyEdit('a\nb\r\nc\n', 'a\nb\n\nc\n', 4),
    'a\nb\r\n\r\nc\n',
    'a new line ends like the edited one',
  );
  assert.equal(applyEdit('a\nb\r\nc', 'A\nb\nc', 5), 'A\nb\r\nc', 'replacing all text keeps the equal end');
});

test('the JSON check accepts exactly what JSON.parse accepts', async () => {
  const damage = sequenceOf(...'{}[],:"\\-.0eE1u \n\t\x01'.split(''), 'true', 'null', '\ufeff').map((units) =>
    units.slice(0, 3).join(''),
  );
  await fc.assert(
    fc.property(fc.json({ maxDepth: 3 }), fc.nat(), fc.nat(2), damage, (json, at, removed, added) => {
      const text = json.slice(0, at % json.length) + added + json.slice((at % json.length) + removed);
      if (jsonFaultOf(text) === null) JSON.parse(text);
      else assert.throws(() => JSON.parse(text));
    }),
    { seed: 7, numRuns: 5_000 },
  );
  assert.equal(jsonFaultOf('['.repeat(100_000) + ']'.repeat(100_000)), null);
});

test('a JSON error has a line, a column and a reason', () => {
  const cases = {
    '{\n  "a": 1,\n}': '3:1 expected a property name in double quotes',
    '{\n  "a": 1\n  "b": 2\n}': '3:3 expected a comma or }',
    '["😀", tru]': '1:7 expected a value',
    '{"a" 1}': '1:6 expected a colon',
    '"a\n"': '1:3 the string has no closing quote',
    '"C:\\dir"': '1:4 invalid escape sequence',
    '{} x': '1:4 unexpected text after the value',
    '': '1:1 expected a value',
  };
  for (const [text, expected] of Object.entries(cases)) {
    const fault = jsonFaultOf(text);
    assert.equal(`${fault?.line}:${fault?.column} ${fault?.reason}`, expected);
  }
});
