import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';

/* The resource limits that the operating system imposes on this process. */

/** Reads a system file. Returns an empty string if the file is missing or unreadable. */
function textOf(file: string): string {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return '';
  }
}

/** The open-file limit of this process. Node.js has already raised it to the hard limit. */
export const openFilesMax = (): number =>
  Number(/^Max open files +(\d+)/m.exec(textOf('/proc/self/limits'))?.[1] ?? Infinity);

export const RAISE_OPEN_FILES =
  'raise the open-file limit (`ulimit -n`, `LimitNOFILE=` of systemd, `--ulimit nofile=` of Docker)';

/** The memory of this process without mapped files, which the kernel can evict. Returns 0 if it is unknown. */
export const anonymousMemoryBytes = (): number =>
  1_024 * Number(/^RssAnon:\s+(\d+)/m.exec(textOf('/proc/self/status'))?.[1] ?? 0);

/** The memory limit of this process's control group, which containers and systemd set, or else the machine's memory. */
export const memoryLimitBytes = (): number => Math.min(process.constrainedMemory() || Infinity, totalmem());
