import { createInterface } from 'node:readline';

/** Asks a question on standard error, and returns the line that the user types. */
export async function readAnswer(question: string): Promise<string> {
  process.stderr.write(question);
  const lines = createInterface({ input: process.stdin, terminal: false });
  const answer = await new Promise<string>((resolve) =>
    lines.once('line', resolve).once('close', () => resolve('')),
  );
  lines.close();
  return answer.trim();
}
