/** Runs a verification in its own process, so that a replay that needs much time or memory cannot stop a running backup. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { setPriority } from 'node:os';
import { join } from 'node:path';
import { temporaryDirectory } from '../../common/own-directories.ts';

const OUTPUT_CHARS_MAX = 4_096;
const NICENESS = 10;
const MESSAGE_PREFIX = 'kvraft: ';

/** Returns why `kvraft backup verify` has failed, or an empty string. */
export async function verifyApart(
  location: string,
  clusterId: string,
  identities: readonly string[],
  signal: AbortSignal,
): Promise<string> {
  const options = [
    'verify',
    '--quiet',
    '--from-cluster',
    clusterId,
    ...identities.map((file) => `--identity=${file}`),
  ];
  // A child that is killed would leave a decrypted copy of the data.
  const scratch = await mkdtemp(join(temporaryDirectory(), 'kvraft-'));
  const child = spawn(process.execPath, [process.argv[1] ?? '', 'backup', ...options, '--', location], {
    env: { ...process.env, TMPDIR: scratch, TEMP: scratch },
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  const stop = (): void => void child.kill('SIGTERM');
  if (signal.aborted) stop();
  signal.addEventListener('abort', stop, { once: true });
  let output = '';
  child.stderr
    .setEncoding('utf8')
    .on('data', (text: string) => (output = (output + text).slice(-OUTPUT_CHARS_MAX)));
  try {
    if (child.pid !== undefined) setPriority(child.pid, NICENESS);
  } catch {
    // A process that already has a lower priority cannot raise it.
  }
  const [code, killer] = (await once(child, 'close').finally(() => {
    signal.removeEventListener('abort', stop);
    return rm(scratch, { recursive: true, force: true });
  })) as unknown[];
  if (code === 0) return '';
  // After a failure, the child's last message is its error.
  const line = output.split('\n').findLast((each) => each.startsWith(MESSAGE_PREFIX));
  if (code !== null && line !== undefined) return line.slice(MESSAGE_PREFIX.length);
  return `the verification ended with ${String(code ?? killer)}, which can mean that it needs more memory`;
}
