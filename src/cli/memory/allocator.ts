/**
 * Settings for glibc's allocator. Large blocks, such as chunks of the state and the log, are returned to the
 * system when freed, which avoids fragmentation, and use huge pages where available. Small blocks, such as
 * messages, are reused, because faulting in a new page costs more than filling it. All threads share one
 * arena. `bin/kvraft.js` uses the same settings.
 */
export const GLIBC_TUNABLES =
  'glibc.malloc.mmap_threshold=262144:glibc.malloc.trim_threshold=16777216:glibc.malloc.arena_max=1:glibc.malloc.hugetlb=1';

/**
 * The option of Node.js for a server, which `bin/kvraft.js` gives to every command. V8 would collect garbage and compile on four threads, and on a
 * small machine the event loop would wait for a processor meanwhile. Unlike a V8 flag, this keeps code caches valid.
 */
export const SERVER_OPTION = '--v8-pool-size=1';

/** The environment for a server process. An existing GLIBC_TUNABLES takes precedence. */
export const serverEnvironment = (): NodeJS.ProcessEnv => ({ GLIBC_TUNABLES, ...process.env });

/** The environment for an external program, without kvraft's allocator settings. */
export function foreignEnvironment(): NodeJS.ProcessEnv {
  const { GLIBC_TUNABLES: tunables, ...rest } = process.env;
  return tunables === undefined || tunables === GLIBC_TUNABLES ? rest : { ...rest, GLIBC_TUNABLES: tunables };
}

/** The commands that run a long-lived server in this process. */
const SERVERS = ['server', 'redis-server', 'pod', 'monitor', 'dev'];

/** The parts of `process` that are used here, so that tests can replace them. */
export type OwnProcess = Pick<
  NodeJS.Process,
  'argv' | 'env' | 'execArgv' | 'execPath' | 'platform' | 'send'
> & {
  /** Windows lacks it. */
  readonly execve?: (file: string, args: readonly string[], environment: NodeJS.ProcessEnv) => void;
};

/**
 * Re-executes a server with these settings if it was started without them, for example through
 * npm's link. They take effect only at startup, and execve keeps the process ID.
 */
export function reexecServer(own: OwnProcess = process): void {
  const { execve, execPath, execArgv, argv, env } = own;
  // Options such as --import would take effect twice, and an IPC channel to the parent would not survive execve.
  const isSettled = env['GLIBC_TUNABLES'] !== undefined || execArgv.length > 0 || own.send !== undefined;
  if (execve === undefined || own.platform !== 'linux' || isSettled || !SERVERS.includes(argv[2] ?? ''))
    return;
  execve.call(own, execPath, [execPath, SERVER_OPTION, ...argv.slice(1)], serverEnvironment());
}
