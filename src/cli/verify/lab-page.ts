import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { packageRoot } from '../../common/package-root.ts';
import { formatPlay, playOf, type Script } from '../../web/lab/play.ts';

/** The lab is a single HTML file that also works without a server. */
export const labPage = join(packageRoot, 'dist', 'lab', 'index.html');

/** A file URL that opens this script and seed in the lab. */
export const labAddress = (script: Script, seed: number): string =>
  `${pathToFileURL(labPage).href}#${formatPlay(playOf(script, seed))}`;
