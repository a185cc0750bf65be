/** Reads Linux's /proc. It shows root all processes in full, and any other user only that user's own. */
import { readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { orNull } from '../../base/or-null.ts';
import { propertiesOf } from './system.ts';

export const processIds = (): number[] =>
  (orNull(() => readdirSync('/proc')) ?? []).filter((name) => /^\d+$/.test(name)).map(Number);

/** Empty if the process has ended. */
const textOf = (pid: number, name: string): string =>
  orNull(() => readFileSync(`/proc/${pid}/${name}`, 'utf8')) ?? '';

export const argumentsOf = (pid: number): string[] => textOf(pid, 'cmdline').split('\0').slice(0, -1);

export const variablesOf = (pid: number): Record<string, string> =>
  Object.fromEntries(
    textOf(pid, 'environ')
      .split('\0')
      .filter((each) => each.includes('='))
      .map((each) => each.split(/=([^]*)/, 2) as [string, string]),
  );

/** The targets of a process's descriptors, with the paths that it sees. */
export const openFilesOf = (pid: number): string[] =>
  (orNull(() => readdirSync(`/proc/${pid}/fd`)) ?? []).flatMap(
    (name) => orNull(() => readlinkSync(`/proc/${pid}/fd/${name}`)) ?? [],
  );

export function isSameFile(a: string, b: string): boolean {
  const [first, second] = [a, b].map((path) => orNull(() => statSync(path, { bigint: true })));
  return first != null && first.dev === second?.dev && first.ino === second.ino;
}

export const isInContainer = (pid: number): boolean => !isSameFile('/', `/proc/${pid}/root`);

/** Converts a path that a process sees to one for this process. It leads through /proc if that process has other mounts. */
export function pathFrom(pid: number, path: string): string {
  const directory = path.startsWith('/') ? '' : `${orNull(() => readlinkSync(`/proc/${pid}/cwd`)) ?? ''}/`;
  const through = `/proc/${pid}/root${directory}${path}`;
  return isSameFile(directory + path, through) ? directory + path : through;
}

const parentOf = (pid: number): number => Number(/^PPid:\s*(\d+)/m.exec(textOf(pid, 'status'))?.[1] ?? 0);

/** The system service in whose control group a process runs. */
const serviceOf = (pid: number): string | undefined =>
  /^(?:0:|\d+:name=systemd):(?:\/[^/\n]+\.slice)*\/([^/\n]+\.service)$/m.exec(textOf(pid, 'cgroup'))?.[1];

/**
 * The system service whose main work a process is, or null. A service that only contains it, such as cron, sshd or a process
 * manager, does not count. A wrapper counts if its command names kvraft, and the service runs nothing else.
 */
export function unitOf(pid: number): string | null {
  const unit = isInContainer(pid) ? undefined : serviceOf(pid);
  if (unit === undefined) return null;
  const main = Number(propertiesOf(unit)['MainPID']);
  if (main === pid) return unit;
  const ancestors = new Set<number>();
  for (let each = pid; each > 1; each = parentOf(each)) ancestors.add(each);
  const isWrapper =
    argumentsOf(main).some((word) => word.includes('kvraft')) &&
    processIds().every((each) => ancestors.has(each) || serviceOf(each) !== unit);
  return isWrapper ? unit : null;
}
