import { spawn } from 'node:child_process';
import { KvraftError, messageOf } from '../../base/errors.ts';
import type { WatchEvent } from '../../client/index.ts';
import { foreignEnvironment } from '../node-flags.ts';
import { textOf } from './output.ts';

/** Linux limits the size of an environment variable, including its name (MAX_ARG_STRLEN in execve(2)). */
const VARIABLE_BYTES_MAX = 128 * 1_024 - 64;

/**
 * Runs a shell command for a change and resolves with its exit code. The change is passed in the environment,
 * and the raw value also on standard input. Nothing is interpolated into the command.
 */
export function runFor(command: string, event: WatchEvent): Promise<number> {
  const value = event.type === 'put' ? event.value : null;
  const child = spawn(command, {
    shell: true,
    stdio: ['pipe', 'inherit', 'inherit'],
    env: {
      ...foreignEnvironment(),
      KVRAFT_EVENT: event.type,
      KVRAFT_EVENT_VERSION: String(event.version),
      ...(event.type !== 'flush' && variable('KVRAFT_EVENT_KEY', event.keyBytes)),
      ...(value !== null && variable('KVRAFT_EVENT_VALUE', value)),
      ...(event.type !== 'flush' &&
        event.previous &&
        variable('KVRAFT_EVENT_PREVIOUS', event.previous.value)),
    },
  });
  return new Promise((resolve, reject) => {
    child.on('error', (error) =>
      reject(new KvraftError('INTERNAL', `cannot run a shell: ${messageOf(error)}`, { cause: error })),
    );
    child.on('exit', (code) => resolve(code ?? 1));
    // Ignore EPIPE, since the command does not have to read its input.
    child.stdin.on('error', () => undefined);
    child.stdin.end(value ?? undefined);
  });
}

/**
 * Encodes bytes as an environment variable. Uses `<name>_BASE64` if they contain NUL or invalid UTF-8, and
 * omits the variable if it is too large.
 */
function variable(name: string, bytes: Uint8Array): Record<string, string> {
  const text = textOf(bytes);
  const [fullName, content] =
    text === null || text.includes('\0')
      ? [`${name}_BASE64`, Buffer.from(bytes).toString('base64')]
      : [name, text];
  return Buffer.byteLength(content) > VARIABLE_BYTES_MAX ? {} : { [fullName]: content };
}
