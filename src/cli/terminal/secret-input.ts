import { createInterface } from 'node:readline/promises';
import { Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { invalid } from '../../common/errors.ts';
import { passwordLine } from '../../common/input/credentials.ts';
import { decodeText, isGarbled, NOT_UTF_8 } from '../../common/input/text.ts';
import { endBy } from './signals.ts';
import { printable } from './terminal.ts';

/** Prompts for a secret on the terminal without echoing it. */
export async function askSecret(question: string): Promise<string> {
  const nowhere = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: process.stdin, output: nowhere, terminal: true, historySize: 0 });
  // Prompt only now, because the terminal echoes input until readline has taken it over.
  process.stderr.write(printable(process.stderr, question));
  const ended = new AbortController();
  lines.on('close', () => ended.abort());
  // In raw mode the terminal does not send SIGINT, so handle Ctrl-C here.
  lines.on('SIGINT', () => {
    lines.close();
    process.stderr.write('\n');
    endBy('SIGINT');
  });
  try {
    return await lines.question('', { signal: ended.signal });
  } catch {
    throw invalid('no password was entered');
  } finally {
    lines.close();
    process.stderr.write('\n');
  }
}

/** Reads a new password. Prompts twice on a terminal, and otherwise reads one line from standard input. */
export async function readNewPassword(user: string): Promise<string> {
  if (process.stdin.isTTY) {
    const password = await askSecret(`New password for ${user}: `);
    if (password !== (await askSecret('Repeat the password: ')))
      throw invalid('the passwords do not match; nothing was changed');
    if (isGarbled(password)) throw invalid(`the password ${NOT_UTF_8}`);
    return checked(password);
  }
  const password = passwordLine(decodeText('standard input', await buffer(process.stdin)));
  if (password !== null) return checked(password);
  throw invalid('the password on standard input must be a single line');
}

function checked(password: string): string {
  if (password !== '') return password;
  const message = 'expected a non-empty password on standard input';
  throw invalid(message);
}
