import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, existsSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { after, before, describe, test } from 'node:test';
import { executableOf, ProcessCluster, until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

const CHATTERBOX = join(import.meta.dirname, '..', '..', 'support', 'chatterbox.js');
/** More lines than the pipe and the process can buffer. */
const LINES = 30_000;
/** Matches the warning about dropped lines, in JSON and in terminal format. */
const LOSS = /"lines":(\d+),"msg":"log lines were dropped|log lines were dropped[^\n]*\n *lines: (\d+)\r/;
const CTRL_S = '\x13';
const CTRL_Q = '\x11';

interface Talk {
  readonly child: ChildProcess;
  /** The log stream, which is not being read yet. */
  readonly log: Readable;
  /** The input that unblocks the stream, if reading is not enough. */
  readonly release?: string;
}

describe('a blocked log', () => {
  let directory: string;
  before(() => void (directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'))));
  after(() => rmSync(directory, { recursive: true, force: true }));

  const kinds: Record<string, (command: string[]) => Talk> = {
    socket([file = '', ...args]) {
      const child = spawn(file, args, { stdio: 'pipe' });
      return { child, log: child.stderr };
    },
    pipe(command) {
      const path = join(directory, 'pipe-log');
      execFileSync('mkfifo', [path]);
      const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
      const child = spawn('sh', ['-c', `exec "$0" "$@" 2>'${path}'`, ...command], { stdio: 'pipe' });
      return { child, log: new Socket({ fd, writable: false }) };
    },
    terminal(command) {
      const args = ['--quiet', '--flush', '--command', command.join(' '), '/dev/null'];
      const child = spawn('script', args, { env: { ...process.env, NO_COLOR: '1' } });
      child.stdin.write(CTRL_S);
      return { child, log: child.stdout, release: CTRL_Q };
    },
  };

  for (const [kind, start] of Object.entries(kinds)) {
    const skip = kind === 'terminal' && spawnSync('script', ['--version']).error !== undefined;
    test(
      `on a ${kind} does not block the process, and reports the exact number of dropped lines`,
      { skip },
      async () => {
        const done = join(directory, `${kind}-done`);
        const { child, log, release = '' } = start([process.execPath, CHATTERBOX, String(LINES), done]);
        try {
          child.stdin?.write('go\n');
          await until('all lines have been logged', async () => existsSync(done));
          child.stdin?.write(release);
          let text = '';
          log.on('data', (chunk: Buffer) => (text += chunk.toString()));
          const lost = await until('the dropped lines are reported', async () =>
            LOSS.exec(text)?.slice(1).join(''),
          );
          assert.equal(
            text.match(/said/g)?.length,
            LINES - Number(lost),
            'every other line appears exactly once',
          );
          if (kind !== 'terminal') for (const line of text.trimEnd().split('\n')) JSON.parse(line);
        } finally {
          child.kill('SIGKILL');
        }
      },
    );
  }

  test('blocks neither the startup nor the shutdown of a server', async () => {
    const path = join(directory, 'full-log');
    execFileSync('mkfifo', [path]);
    const log = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
    fill(log);
    await using cluster = await ProcessCluster.create(1);
    const command = [process.execPath, executableOf(root)];
    const args = ['server', '0', '--config', cluster.configFile];
    const server = spawn('sh', ['-c', `exec "$0" "$@" 2>'${path}'`, ...command, ...args]);
    await until('the server is the leader', async () => (await cluster.status(0))?.role === 'leader');
    server.kill('SIGTERM');
    assert.deepEqual(await once(server, 'exit'), [0, null]);
    closeSync(log);
  });
});

/** Writes until the pipe is full. */
function fill(pipe: number): void {
  const page = Buffer.alloc(4_096);
  try {
    for (;;) writeSync(pipe, page);
  } catch (error) {
    assert.equal((error as NodeJS.ErrnoException).code, 'EAGAIN');
  }
}
