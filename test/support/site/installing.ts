/** What the tests of `kvraft install` share. */
import assert from 'node:assert/strict';
import { until } from '../processes.ts';
import type { Machine } from './site.ts';

export const HOST = '10.0.0.10';
export const REDIS = `REDISCLI_AUTH=secret redis-cli -h ${HOST}`;

const START_MS_MAX = 60_000;

export const untilSucceeds = (machine: Machine, script: string): Promise<unknown> =>
  until(script, async () => (await machine.try(script)).code === 0, START_MS_MAX);

/** The files in /etc, the marks of moved data, and the processes of the units. */
const STATE = `find /etc -printf '%p %i %s %u %m\\n' | sort; find /var/lib -name moved.txt
  systemctl show -P MainPID kvraft redis-server`;

/** Checks that a command is refused, also as a dry run, and that it changes nothing. */
export async function assertRefused(machine: Machine, command: string, message: RegExp): Promise<void> {
  const before = await machine.run(STATE);
  for (const line of [`${command} --dry-run`, command]) {
    const { code, stdout, stderr } = await machine.try(line);
    assert.match(stderr, message, `${line}\n${stdout}${stderr}`);
    assert.equal(code, 2, line);
  }
  assert.equal(await machine.run(STATE), before, command);
}
