/** Runs a server in the background. Node.js cannot fork, so the command starts itself again, and waits until that process is ready. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, writeSync } from 'node:fs';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { messageOf } from '../../common/errors.ts';
import { exitCodes } from '../../common/exit-codes.ts';

const VARIABLE = 'KVRAFT_IS_DAEMON';
/** The descriptor on which the server reports `READY`, or why its start has failed. */
const REPORT = 3;
const READY = '\0';

function report(message: string): void {
  try {
    writeSync(REPORT, message);
  } catch {
    // The command has been interrupted, which does not concern the server.
  }
  closeSync(REPORT);
}

/** `start` runs in the background process, and resolves when the server is ready. `input` is what the command has already read from standard input. */
export async function asDaemon(start: () => Promise<void>, input: string | null = null): Promise<void> {
  if (process.env[VARIABLE] !== undefined) {
    delete process.env[VARIABLE];
    return start().then(
      () => report(READY),
      (error: unknown) => {
        report(messageOf(error));
        throw error;
      },
    );
  }
  const child = spawn(process.execPath, [...process.execArgv, ...process.argv.slice(1)], {
    detached: true,
    stdio: [input === null ? 'inherit' : 'pipe', 'ignore', 'ignore', 'pipe'],
    env: { ...process.env, [VARIABLE]: '1' },
  });
  // A process that has failed reports that itself.
  child.stdin?.on('error', () => undefined).end(input ?? '', 'latin1');
  const exited = once(child, 'exit') as Promise<[code: number | null]>;
  const message = await text(child.stdio[REPORT] as Readable);
  if (message === READY) return child.unref();
  const [code] = await exited;
  console.error(
    `kvraft: ${message || 'the server has stopped during its start: run it without --daemonize yes to see its log'}`,
  );
  process.exitCode = code || exitCodes.failed;
}
