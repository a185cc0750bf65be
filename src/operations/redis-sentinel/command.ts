/** The form of a Sentinel's commands. */
import type { Client, Result } from './client.ts';
import type { Sentinel } from './sentinel.ts';

export interface Call {
  readonly sentinel: Sentinel;
  readonly client: Client;
  /** Without the name of the command and of the subcommand. */
  readonly args: readonly string[];
}

/** The arity counts all words, and is the negated minimum if it varies. */
export type Command = readonly [arity: number, run: (call: Call) => Result | Promise<Result>];

/** By name in lower case. A subcommand is `container|name`. */
export type Commands = Readonly<Record<string, Command>>;
