/** The programs of the operating system that `kvraft install` uses. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import type { FileOwner } from '../../base/replace-file.ts';
import { poll } from '../../base/retry.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';

const POLL_MS = 50;

/** A failure that the operator has to look into. Its exit code is 1. */
export const failure = (message: string): KvraftError =>
  new KvraftError('INVALID_CONFIG', message, { retryable: true });

/** sudo and ssh may leave out the directory of `useradd`. */
const environment = (): NodeJS.ProcessEnv => ({
  ...process.env,
  PATH: `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin`,
});

/** Returns the output of a program, or null if it fails. */
export function outputOf(program: string, ...args: string[]): string | null {
  const { status, stdout } = spawnSync(program, args, { encoding: 'utf8', env: environment() });
  return status === 0 ? stdout.trim() : null;
}

export function run(program: string, ...args: string[]): void {
  const { status, stderr, error } = spawnSync(program, args, { encoding: 'utf8', env: environment() });
  if (status !== 0)
    throw failure(
      `${program} ${args.join(' ')} failed: ${error === undefined ? stderr.trim() : messageOf(error)}`,
    );
}

/** The properties of a unit. Empty if systemd is not running. */
export const propertiesOf = (unit: string): Readonly<Record<string, string>> =>
  Object.fromEntries(
    (outputOf('systemctl', 'show', unit) ?? '')
      .split('\n')
      .map((line) => line.split(/=(.*)/, 2) as [string, string]),
  );

/** A property of a service with its structure, which `systemctl show` flattens. Null if D-Bus does not have it. */
export function servicePropertyOf(unit: string, name: string): unknown {
  const escaped = unit.replaceAll(
    /^\d|[^A-Za-z\d]/g,
    (char) => `_${char.charCodeAt(0).toString(16).padStart(2, '0')}`,
  );
  const [service, path] = ['org.freedesktop.systemd1', `/org/freedesktop/systemd1/unit/${escaped}`];
  const json = outputOf('busctl', '--json=short', 'get-property', service, path, `${service}.Service`, name);
  return json === null ? null : (JSON.parse(json) as { readonly data: unknown }).data;
}

/** Where an operator's own unit is, or the link to one. */
export const unitPath = (unit: string): string => `/etc/systemd/system/${unit}`;

/** The last lines of a unit's log. */
export const logOf = (unit: string): string =>
  outputOf('journalctl', '--unit', unit, '--lines=8', '--output=cat', '--no-pager') ?? '';

/** Waits until a unit that has just been started is ready. Returns false if its process ends first, or the time is up. */
export async function becomesReady(
  unit: string,
  isReady: () => boolean | Promise<boolean>,
  timeoutMs: number,
): Promise<boolean> {
  const { MainPID: pid = '0' } = propertiesOf(unit);
  const check = async (): Promise<'ready' | 'ended' | false> => {
    const wasReady = await isReady();
    return existsSync(`/proc/${pid}`) ? wasReady && 'ready' : 'ended';
  };
  return (await poll(check, { delayMs: POLL_MS, timeoutMs })) === 'ready';
}

/** The variables that a unit and its drop-ins assign, without those from files. */
export const variablesOfUnit = (unit: string): Record<string, string> =>
  Object.fromEntries(
    Array.from(
      (propertiesOf(unit)['Environment'] ?? '').matchAll(/"(\w+)=((?:\\.|[^"])*)"|(\w+)=(\S*)/g),
      (match) => [match[1] ?? match[3], match[2]?.replaceAll(/\\(.)/g, '$1') ?? match[4]],
    ),
  ) as Record<string, string>;

/** Runs a function with a user's permissions, so that links in that user's directories lead nowhere else. */
export function asUser({ uid, gid }: FileOwner, action: () => void): void {
  process.setegid?.(gid);
  process.seteuid?.(uid);
  try {
    action();
  } finally {
    process.seteuid?.(0);
    process.setegid?.(0);
  }
}

/** Returns null if there is no such user. */
export function userNamed(name: string): FileOwner | null {
  const [, , uid, gid] = outputOf('getent', 'passwd', name)?.split(':') ?? [];
  return uid === undefined ? null : { uid: Number(uid), gid: Number(gid) };
}

export const mountPoints = (): string[] =>
  readFileSync('/proc/self/mountinfo', 'utf8')
    .split('\n')
    .flatMap((line) => line.split(' ')[4] ?? [])
    .map((path) =>
      path.replaceAll(/\\(\d{3})/g, (_, code: string) => String.fromCodePoint(Number.parseInt(code, 8))),
    );

/** The mount point below which an existing path lies. */
export function mountOf(path: string): string {
  const [points, real] = [mountPoints(), `${realpathSync(path)}/`];
  return (
    points.filter((point) => real.startsWith(`${point}/`)).toSorted((a, b) => b.length - a.length)[0] ?? '/'
  );
}

/** Gives a directory and its contents to a user. It follows no link. */
export const giveTo = ({ uid, gid }: FileOwner, directory: string): void =>
  run('chown', '-hR', `${uid}:${gid}`, directory);
