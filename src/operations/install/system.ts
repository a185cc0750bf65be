/** The programs of the operating system that `kvraft install` uses. */
import { spawnSync } from 'node:child_process';
import { lookup } from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import type { FileOwner } from '../../base/replace-file.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';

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
    (
      outputOf(
        'systemctl',
        'show',
        unit,
        '--property=SubState,DynamicUser,UnitFileState,MainPID,FragmentPath,Environment',
      ) ?? ''
    )
      .split('\n')
      .map((line) => line.split(/=(.*)/, 2) as [string, string]),
  );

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

export async function isOwnHost(host: string): Promise<boolean> {
  const own = Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address));
  const found = await lookup(host, { all: true }).catch(() => []);
  // Debian gives the machine's own name a loopback address that no interface lists.
  return found.some(({ address }) => own.includes(address) || address.startsWith('127.'));
}

export const isMountPoint = (path: string): boolean =>
  readFileSync('/proc/self/mountinfo', 'utf8')
    .split('\n')
    .some((line) => line.split(' ')[4] === path);
