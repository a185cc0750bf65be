/**
 * On its first input, logs many lines with the server's logger and then creates a marker file. Exits when its
 * input ends.
 */
import { writeFileSync } from 'node:fs';
import { createLogger } from '#dist/cli/terminal/logger.js';

const [, , lines = '', done = ''] = process.argv;
const logger = await createLogger({ server: 0, level: 'info' });
process.stdin.once('data', () => {
  for (let line = 0; line < Number(lines); line++) logger.info({ line }, 'said');
  writeFileSync(done, '');
});
