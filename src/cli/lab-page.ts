import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { formatPlay, playOf, type Script } from '../web/lab/play.ts';

/** The page of the lab: one file, which opens without any server. */
export const labPage = join(import.meta.dirname, '..', 'lab', 'index.html');

/** Where a browser of this machine shows it. */
export const labAddress = (script: Script, seed: number): string =>
  `${pathToFileURL(labPage).href}#${formatPlay(playOf(script, seed))}`;
