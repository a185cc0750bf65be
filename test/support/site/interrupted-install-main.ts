/**
 * Runs `kvraft install` of a bundle on a machine, and is killed just before the first step that no earlier run has reached. The second
 * argument is a file with those steps.
 */
import { appendFileSync, readFileSync } from 'node:fs';
import { messageOf } from '#dist/common/errors.js';
import { silentReporter } from '#dist/common/reporter.js';
import { readBundle } from '#dist/operations/install/bundle.js';
import { install } from '#dist/operations/install/install.js';

const [bundle = '', file = ''] = process.argv.slice(2);
appendFileSync(file, '');
const reached = readFileSync(file, 'utf8').split('\n');

function info(step: string): void {
  // One of the bundle's files stands for the others.
  if (reached.includes(step) || /^write (?!.*config\.json$)|was interrupted$/.test(step)) return;
  appendFileSync(file, `${step}\n`);
  process.kill(process.pid, 'SIGKILL');
}

await install(readBundle(bundle, undefined), {}, { ...silentReporter, info }).catch((error: unknown) => {
  console.error(messageOf(error));
  process.exitCode = 1;
});
