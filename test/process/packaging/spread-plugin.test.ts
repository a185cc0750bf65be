import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { setFlagsFromString } from 'node:v8';
import { build, type Plugin } from 'rolldown';
import { root } from '../../support/root.ts';

const SOURCE = `
  export const text = 'ü 😀 { ...a, b }';
  export const extend = (base, term) => ({ ...base, term });
  export const nest = (base) => ({ ...{ ...base, inner: 1 }, outer: 2, to: 3 });
  export function split(base) {
    let to, rest;
    ({ to, ...rest } = base);
    return [to, { ...rest }];
  }
  export const haveSameClass = new Function('a', 'b', 'return %HaveSameMap(a, b)');
`;

interface Sample {
  readonly text: string;
  readonly extend: (base: unknown, term: number) => object;
  readonly nest: (base: unknown) => object;
  readonly split: (base: unknown) => unknown[];
  readonly haveSameClass: (a: object, b: object) => boolean;
}

const load = async (code: string) =>
  (await import(`data:text/javascript,${encodeURIComponent(code)}`)) as Sample;

setFlagsFromString('--allow-natives-syntax');
const { spreadPlugin } = (await import(pathToFileURL(join(root, 'scripts', 'spread-plugin.mjs')).href)) as {
  spreadPlugin: Plugin;
};
const { output } = await build({
  input: 'sample',
  plugins: [{ name: 'sample', resolveId: (id) => id, load: () => SOURCE }, spreadPlugin],
  write: false,
});
const original = await load(SOURCE);
const bundled = await load(output[0].code);

test('bundling does not change what an object spread computes', () => {
  assert.equal(bundled.text, original.text);
  const bases: unknown[] = [{ to: 1, term: 2 }, JSON.parse('{"__proto__":{"to":1},"a":1}'), 'ab', [7]];
  for (const base of bases) {
    const results = ({ extend, nest, split }: Sample) => [extend(base, 5), nest(base), split(base)];
    assert.deepEqual(results(bundled), results(original));
    assert.equal(JSON.stringify(results(bundled)), JSON.stringify(results(original)));
  }
});

test('objects that extend a spread share one hidden class in the bundle', () => {
  const objects = Array.from({ length: 1_000 }, (_, term) => bundled.extend({ to: 1 }, term));
  const [first, second] = objects.slice(-2) as [object, object];
  assert.ok(bundled.haveSameClass(first, second));
});
