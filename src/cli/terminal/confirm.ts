import { createInterface } from 'node:readline';
import { refused } from '../../operations/refused.ts';

/** Throws unless the user types the word. The prompt goes to standard error. */
export async function confirm(word: string, what: string): Promise<void> {
  if (!process.stdin.isTTY) throw refused('confirm with --yes, or run this command in a terminal');
  process.stderr.write(`Type "${word}" to continue: `);
  const lines = createInterface({ input: process.stdin, terminal: false });
  const answer = await new Promise<string>((resolve) =>
    lines.once('line', resolve).once('close', () => resolve('')),
  );
  lines.close();
  if (answer.trim() !== word) throw refused(`the ${what} was not confirmed`);
}
