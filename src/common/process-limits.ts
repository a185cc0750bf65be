import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { orNull } from '../base/or-null.ts';

/* The resource limits that the operating system imposes on this process. */

/** Reads a system file. Returns an empty string if the file is missing or unreadable. */
const textOf = (file: string): string => orNull(() => readFileSync(file, 'latin1')) ?? '';

/** The open-file limit of this process. Node.js has already raised it to the hard limit. */
export const openFilesMax = (): number =>
  Number(/^Max open files +(\d+)/m.exec(textOf('/proc/self/limits'))?.[1] ?? Infinity);

export const RAISE_OPEN_FILES =
  'raise the open-file limit (`ulimit -n`, `LimitNOFILE=` of systemd, `--ulimit nofile=` of Docker)';

/** The memory of this process without mapped files, which the kernel can evict. Returns 0 if it is unknown. */
export const anonymousMemoryBytes = (): number =>
  1_024 * Number(/^RssAnon:\s+(\d+)/m.exec(textOf('/proc/self/status'))?.[1] ?? 0);

/** Where each version of control groups has its memory limits. The second field of a line in `/proc/self/cgroup` names the controllers. */
const GROUP_FILES = [
  { line: /^0::(.*)$/m, root: '/sys/fs/cgroup', names: ['memory.max', 'memory.high'] },
  {
    line: /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/m,
    root: '/sys/fs/cgroup/memory',
    names: ['memory.limit_in_bytes'],
  },
];

/** The directories of this process's control group and of its ancestors, with their limits. */
function ownGroups(read: typeof textOf): { readonly group: string; readonly limitBytes: number }[] {
  const own = read('/proc/self/cgroup');
  return GROUP_FILES.flatMap(({ line, root, names }) => {
    const parts = line.exec(own)?.[1]?.split('/') ?? [];
    return parts.map((_, at) => {
      const group = root + parts.slice(0, at + 1).join('/');
      const found = names.map((name) => Number(read(`${group}/${name}`)) || Infinity);
      return { group, limitBytes: Math.min(...found) };
    });
  });
}

/**
 * The lowest memory limit of this process's control group and of its ancestors, such as a systemd slice or an ECS task. Node.js reads
 * only the group itself. Returns Infinity if there is none.
 */
export function groupLimitBytes(read = textOf): number {
  // In version 1, the kernel also reports the limit of ancestors that a container cannot see.
  const inherited = /^hierarchical_memory_limit (\d+)/m.exec(read('/sys/fs/cgroup/memory/memory.stat'))?.[1];
  return Math.min(...ownGroups(read).map(({ limitBytes }) => limitBytes), Number(inherited ?? Infinity));
}

/** The size of the files on tmpfs that count towards the lowest limit of these groups, or null if that is unknown. */
export function groupFileBytes(read = textOf): number | null {
  const [lowest] = ownGroups(read)
    .filter(({ limitBytes }) => limitBytes !== Infinity)
    .sort((a, b) => a.limitBytes - b.limitBytes);
  const text = lowest === undefined ? '' : read(`${lowest.group}/memory.stat`);
  // In version 1, only the total includes the descendants.
  const found = /^total_shmem (\d+)/m.exec(text) ?? /^shmem (\d+)/m.exec(text);
  return found === null ? null : Number(found[1]);
}

/**
 * True in a private namespace of control groups version 2 without a limit of its own. The groups above it are invisible, and may have one.
 * Only the real root has no file `cgroup.type`.
 */
export const mayHaveHiddenLimit = (read = textOf): boolean =>
  read('/sys/fs/cgroup/cgroup.type') !== '' && groupLimitBytes(read) === Infinity;

/** The memory limit that a container or systemd has set for this process, or else the machine's memory. */
export const memoryLimitBytes = (): number =>
  Math.min(groupLimitBytes(), process.constrainedMemory() || Infinity, totalmem());
