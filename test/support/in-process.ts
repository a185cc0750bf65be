/** Runs failing commands in the test's own process, many at a time, which saves starting Node.js for each. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { Readable } from 'node:stream';
import type { TestContext } from 'node:test';
import { format } from 'node:util';
import { main } from '#dist/cli/main.js';

export interface InProcessResult {
  /** Standard output and standard error. */
  output: string;
  /** If several commands run at once, this is reliable only for those that end with an error. */
  code: number | undefined;
}

const current = new AsyncLocalStorage<InProcessResult & { readonly stdin: Readable }>();

/** Captures what commands print, and replaces the environment, until the test ends. Returns a function that runs one. */
export function inProcess(
  t: TestContext,
  env: Readonly<Record<string, string>>,
): (args: readonly string[], input: string | Buffer) => Promise<InProcessResult> {
  const { env: original, stdin } = process;
  process.env = { ...env };
  t.after(() => void (process.env = original));
  // Each command listens for signals and for errors of standard output.
  for (const emitter of [process, process.stdout]) emitter.setMaxListeners(0);
  t.mock.getter(process, 'stdin', () => current.getStore()?.stdin ?? stdin);
  t.mock.method(process, 'exit', (code: number) => void (current.getStore()!.code = code));
  for (const method of ['log', 'error'] as const)
    t.mock.method(
      console,
      method,
      (...parts: unknown[]) => void (current.getStore()!.output += `${format(...parts)}\n`),
    );
  return async (args, input) => {
    const result = {
      output: '',
      code: undefined as number | undefined,
      stdin: Readable.from([Buffer.from(input)]),
    };
    await current.run(result, () => main(['node', 'kvraft', ...args]));
    result.code ??= process.exitCode as number | undefined;
    process.exitCode = undefined;
    return result;
  };
}
