/**
 * Settings for glibc's allocator. Large blocks, such as chunks of the state and the log, are returned to the
 * system when freed, which avoids fragmentation, and use huge pages where available. Small blocks, such as
 * messages, are reused, because faulting in a new page costs more than filling it. All threads share one
 * arena. `bin/kvraft.js` uses the same settings.
 */
export const GLIBC_TUNABLES =
  'glibc.malloc.mmap_threshold=262144:glibc.malloc.trim_threshold=16777216:glibc.malloc.arena_max=1:glibc.malloc.hugetlb=1';

/** The environment for a server process. An existing GLIBC_TUNABLES takes precedence. */
export const serverEnvironment = (): NodeJS.ProcessEnv => ({ GLIBC_TUNABLES, ...process.env });

/** The environment for an external program, without kvraft's allocator settings. */
export function foreignEnvironment(): NodeJS.ProcessEnv {
  const { GLIBC_TUNABLES: tunables, ...rest } = process.env;
  return tunables === undefined || tunables === GLIBC_TUNABLES ? rest : { ...rest, GLIBC_TUNABLES: tunables };
}
