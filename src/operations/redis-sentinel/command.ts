/** The form of a Sentinel's commands. */
import type { Client, Result } from './client.ts';

/** `args` include the name of the command. */
export type Handler = (client: Client, args: readonly string[]) => Result;

/**
 * By name in lower case. A subcommand is `container|name`. A command that a server lacks comes with its arity, which counts all words,
 * and is the negated minimum if it varies.
 */
export type Commands = Readonly<Record<string, Handler | readonly [arity: number, run: Handler]>>;
