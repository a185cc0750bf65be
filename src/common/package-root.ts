import { join } from 'node:path';

/** The directory of the installed package. This module and the bundles that contain it are all two levels below it. */
export const packageRoot: string = join(import.meta.dirname, '..', '..');
