import { NODE_FLAGS, serverEnvironment } from './node-flags.ts';

/** The commands that run a long-lived server in this process. */
const SERVERS = ['server', 'pod', 'monitor', 'dev'];

/** The parts of `process` that are used here, so that tests can replace them. */
export type OwnProcess = Pick<NodeJS.Process, 'argv' | 'execArgv' | 'execPath' | 'platform' | 'send'> & {
  /** Available in Node.js 22.15 and later. */
  readonly execve?: (file: string, args: readonly string[], environment: NodeJS.ProcessEnv) => void;
};

/**
 * Re-executes a server with the recommended Node.js flags and environment if it was started without them, for
 * example through npm's link. Both take effect only at startup, and execve keeps the process ID. If execve is
 * unavailable, `raiseHeapLimits` makes up for the flags.
 */
export function reexecServer(own: OwnProcess = process): void {
  const { execve, execPath, execArgv, argv } = own;
  // Respect flags that the user chose. An IPC channel to the parent would not survive execve.
  const isSettled = execArgv.length > 0 || own.send !== undefined;
  if (execve === undefined || own.platform === 'win32' || isSettled || !SERVERS.includes(argv[2] ?? ''))
    return;
  execve.call(own, execPath, [execPath, ...NODE_FLAGS, ...argv.slice(1)], serverEnvironment());
}
