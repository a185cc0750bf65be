import type { Command } from 'commander';
import type { Client } from '../../client/index.ts';

/** Provides a client command with its connection, input and output. */
export interface ClientSession {
  /** Adds the connection options to a command, if this session needs them. */
  addOptions(command: Command): Command;
  /** Runs the action with a client. The action's result is the command's exit code, and defaults to 0. */
  run(command: Command, action: ClientAction, options?: RunOptions): Promise<void>;
  /** Reads all of standard input. Throws a usage error if standard input is unavailable. */
  readInput(bytesMax: number): Promise<Buffer>;
  /** Resolves when more can be written. Rejects if the write fails, for example on a full disk. */
  write(bytes: string | Uint8Array): Promise<void>;
  /** Whether to print a newline after each value. */
  readonly endsLines: boolean;
}

export interface RunOptions {
  /** If the cluster rejects the credentials, continue without them. That works only where authentication is disabled. */
  readonly isLoginOptional?: boolean;
  /** Keep connecting while the cluster is unreachable, for commands that run as a service. */
  readonly waitsForCluster?: boolean;
}

export type ClientAction = (client: Client, signal: AbortSignal) => Promise<number | void>;
