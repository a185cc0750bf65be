/** What `kvraft recover` says and asks, with or without `--skip-entry`. */
import { counted } from '../../base/counted.ts';
import { KvraftError } from '../../common/errors.ts';
import { readAnswer } from '../../cli/terminal/read-answer.ts';
import type { Recovered } from './target.ts';

export const refused = (reason: string): KvraftError =>
  new KvraftError('INVALID_ARGUMENT', `nothing was changed: ${reason}`);

export async function confirm(): Promise<void> {
  if (!process.stdin.isTTY) throw refused('confirm with --yes, or run this command in a terminal');
  if ((await readAnswer('Type "recover" to continue: ')) !== 'recover')
    throw refused('the recovery was not confirmed');
}

export const silentText = (server: number): string =>
  `Server ${server} does not respond. Make sure that it is lost or stopped, and not just unreachable.`;

export const recoveredText = (server: number, { clusterId, keys, version }: Recovered): string =>
  `Recovered server ${server} as cluster ${clusterId}, with ${counted(keys, 'key')}; new versions are above ${version}.`;
