import assert from 'node:assert/strict';
import { join } from 'node:path';
import { commandIn, kvraft, type Program } from './command.ts';
import type { ProcessCluster } from './processes.ts';

/** A server in the output of `kvraft member list --json`. */
export interface Listed {
  readonly id: number;
  readonly at: { readonly host: string; readonly clients: readonly string[] } | null;
  readonly copy?: true;
  readonly votes: boolean;
}

/** Runs a command that must succeed, and returns its output. */
export async function done(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await kvraft(...args);
  assert.equal(code, 0, `kvraft ${args.join(' ')}: ${stderr}`);
  return stderr + stdout;
}

export async function listMembers(...cluster: string[]): Promise<Listed[]> {
  return JSON.parse(await done('member', 'list', '--json', ...cluster)) as Listed[];
}

/** Starts a server with the command line that `kvraft member` printed, in its own data directory. */
export function runPrintedCommand(cluster: ProcessCluster, output: string, path: string): Program {
  const [, line = ''] = /^ {2}kvraft (.*)$/m.exec(output) ?? [];
  const env = { KVRAFT_PATH: join(cluster.folder, path) };
  return cluster.adopt(commandIn({ cwd: cluster.folder, env }, ...line.split(' ')));
}
