import { execFile } from 'node:child_process';
import { devNull } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { programFile } from './programs.ts';
import { root } from './root.ts';

/** The directory of the chart in a checkout. */
export const chartOf = (checkout: string): string => join(checkout, 'deploy', 'helm', 'kvraft');

export const chart = chartOf(root);

/** Runs Helm with only these variables, so that it never finds the user's own cluster. Rejects with its error output. */
export async function helm(
  args: readonly string[],
  env: Readonly<Record<string, string>> = { KUBECONFIG: devNull },
): Promise<string> {
  return (await promisify(execFile)(programFile('helm'), args, { env })).stdout;
}

/** The arguments that set these values. */
export const valueArguments = (values: object): string[] =>
  Object.entries(values).map(([name, value]) => `--set-json=${name}=${JSON.stringify(value)}`);
