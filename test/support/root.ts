import { join } from 'node:path';

/** The root directory of the checkout. Tests run from `dist/test`. */
export const root = join(import.meta.dirname, '..', '..', '..');
