/** Parses the sessions in the documentation and runs them against servers. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** Reads a page from `docs/`. */
export const readDocument = (name: string): string =>
  readFileSync(join(import.meta.dirname, '..', '..', '..', 'docs', name), 'utf8');

/** The fenced code blocks of one language in a page. */
export const blocksOf = (document: string, language: string): string[] =>
  [...document.matchAll(new RegExp(`^\`\`\`${language}\n([^]*?)^\`\`\`$`, 'gm'))].map(
    ([, text = '']) => text,
  );

/** One connection of a documented session: its port, and the lines that the client and the server send. */
export interface PrintedExchange {
  readonly port: number;
  readonly lines: readonly { readonly who: 'C' | 'S'; readonly text: string }[];
}

/** All connections of all sessions of a page. */
export function exchangesOf(document: string, language = 'session'): PrintedExchange[] {
  return blocksOf(document, language).flatMap((block) =>
    block
      .split(/^\$ telnet localhost /m)
      .slice(1)
      .map((part) => {
        const [port = '', ...lines] = part.trimEnd().split('\n');
        return {
          port: Number(port),
          lines: lines.map((line) => {
            assert.match(line, /^[CS]: /);
            return { who: line[0] as 'C' | 'S', text: line.slice(3) };
          }),
        };
      }),
  );
}

/**
 * The reply to `getm` has the remaining TTL in seconds. Returns the documented line with the TTL of the actual one, if
 * the time since `startMs` (from `performance.now`) explains the difference.
 */
export function withElapsedTtl(documented: string, actual: string, startMs: number): string {
  const pattern = /(?<=^VALUE \d+ )[1-9]\d*(?= \d+$)/;
  const left = pattern.exec(actual)?.[0] ?? '';
  const elapsedS = Number(pattern.exec(documented)?.[0]) - Number(left);
  const isExplained = elapsedS >= 0 && elapsedS * 1_000 <= performance.now() - startMs;
  return isExplained ? documented.replace(pattern, left) : documented;
}

/** Runs one connection: sends each client line and checks each server line. */
export async function play(
  { lines }: PrintedExchange,
  socket: Socket,
  translate: (text: string) => string = (text) => text,
): Promise<void> {
  const startMs = performance.now();
  let received = '';
  socket.on('data', (chunk: Buffer) => (received += chunk.toString('latin1')));
  await once(socket, 'connect');
  for (const { who, text } of lines) {
    if (who === 'C') {
      assert.equal(received, '', `the server sends nothing else before "${text}"`);
      socket.write(`${text}\r\n`);
      continue;
    }
    while (!received.includes('\r\n')) await once(socket, 'data');
    const [line = ''] = received.split('\r\n');
    assert.equal(line, withElapsedTtl(translate(text), line, startMs));
    received = received.slice(line.length + 2);
  }
  socket.end();
  await once(socket, 'end');
  assert.equal(received, '');
}

/**
 * Runs the commands in the blocks and checks their output. `ports` replace the documented ports 8100, 8101 and so on.
 */
export async function runCommands(
  blocks: readonly string[],
  ports: readonly number[],
  env: Readonly<Record<string, string>> = {},
): Promise<void> {
  const steps = blocks.flatMap((session) => session.split(/^\$ /m).slice(1));
  assert.ok(steps.length > 0);
  for (const step of steps) {
    const [command = ''] = step.split('\n');
    const here = command.replace(/(?<=localhost:)810(\d)/, (_, id: string) => String(ports[Number(id)]));
    const options = { timeout: 60_000, env: { ...process.env, ...env } };
    const { stdout } = await promisify(execFile)('bash', ['-c', here], options);
    const shown = stdout.replace(/\r/g, '').replace(/(?<=[^\n])$/, '\n');
    assert.equal(shown, step.slice(command.length + 1), command);
  }
}
