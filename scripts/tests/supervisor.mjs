// Runs one test module for scripts/tests/job.mjs, prints its output and sends its result. The supervisor leads its own
// process group, so it can still clean up after the runner has been killed.
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';
import { run } from 'node:test';
import { cleanUp, lowerPriority, temporaryDirectory } from './isolation.mjs';
import { format } from './output.mjs';

const { module, needs, timeoutMs, only } = JSON.parse(process.argv[2]);
const result = { passed: 0, failures: [], skips: [], slowTests: [], hasTimedOut: false };
const directory = temporaryDirectory(needs.disk > 0);
if (needs.isBackground) await lowerPriority();
const stop = new AbortController();

/** The processor time of the child processes that have ended, and of their children; see proc(5). */
function cpuSeconds() {
  if (process.platform !== 'linux') return null;
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ')[1].split(' ');
  return (Number(fields[13]) + Number(fields[14])) / 100;
}

function finish() {
  if (stop.signal.aborted) return;
  cleanUp(directory);
  stop.abort();
  if (!process.connected) process.exit();
  process.send({ ...result, cpuSeconds: cpuSeconds() }, () => process.stdout.write('', () => process.exit()));
}

async function* recorded(events) {
  for await (const event of events) {
    const { type, data } = event;
    const test = () => ({ name: data.name, file: relative('.', data.file ?? module) });
    if (type === 'test:fail') result.failures.push(test());
    else if (type === 'test:pass' && data.skip !== undefined)
      result.skips.push({ ...test(), reason: data.skip === true ? 'no reason given' : data.skip });
    // A module without tests is reported as a test that has the module's name.
    else if (type === 'test:pass' && data.details.type !== 'suite' && !data.name.endsWith(module)) {
      result.passed++;
      const seconds = data.details.duration_ms / 1_000;
      if (seconds >= 1) result.slowTests.push({ name: `${data.name} (${test().file})`, seconds });
    }
    yield event;
  }
}

process.on('disconnect', finish);
process.stdout.on('error', () => {});
setTimeout(() => {
  result.hasTimedOut = true;
  finish();
}, timeoutMs);
if (!process.connected) finish();

const events = run({ files: [module], signal: stop.signal, ...(only && { testNamePatterns: [only] }) });
for await (const text of format(recorded(events))) process.stdout.write(text);
finish();
