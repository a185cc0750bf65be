// What `npm test` and `npm run soak` share: preparing the checkout, and selecting passes and files.
import { build, install } from '../build.mjs';
import { setup } from '../setup.mjs';
import { testFiles } from './tiers.mjs';

export function refuse(message) {
  console.error(message);
  process.exit(2);
}

/** Returns the pass with this name, or all of them. */
export function passesNamed(passes, wanted) {
  const found = passes.filter(({ name }) => name === (wanted ?? name));
  if (found.length === 0)
    refuse(`unknown pass ${wanted}; expected ${passes.map(({ name }) => name).join(', ')}`);
  return found;
}

/** Installs and builds. Returns the test files that have one of `words` in their path, or all of them. */
export async function prepare(setupScope, words) {
  if (setupScope !== undefined) await setup(setupScope);
  install();
  build();
  return testFiles().filter((file) => words.length === 0 || words.some((word) => file.includes(word)));
}
