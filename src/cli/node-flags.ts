export const OLD_SPACE_MIB = 256;
export const OLD_SPACE_FLAG = `--initial-old-space-size=${OLD_SPACE_MIB}`;
export const SEMI_SPACE_FLAG = '--semi-space-growth-factor=16';

/**
 * The Node.js flags for servers. `bin/kvraft.js` uses the same flags.
 *
 * Almost all of a server's memory is outside the JavaScript heap, but counts towards the limit that triggers
 * a full collection. V8 derives that limit from the few megabytes on the heap, so under load it would run
 * five useless collections per second. These flags raise the limit, and the server collects garbage when idle
 * instead. The young generation grows to full size under the first load and shrinks when idle.
 */
export const NODE_FLAGS = [OLD_SPACE_FLAG, SEMI_SPACE_FLAG];

/**
 * Settings for glibc's allocator. Large blocks, such as chunks of the state and the log, are returned to the
 * system when freed, which avoids fragmentation, and use huge pages where available. Small blocks, such as
 * messages, are reused, because faulting in a new page costs more than filling it. All threads share one
 * arena.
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
