/** `kvraft settle`: an operator decides what a `redis-server` cannot prove, which is whose data counts. */
import { counted } from '../../base/counted.ts';
import type { Settlement, SettleRequest } from '../../server/protocols/redis/replication.ts';
import type { PeerPort } from '../admin/peer-port.ts';
import type { Change } from '../change.ts';
import { refused } from '../refused.ts';

/** To give up its files, a primary reads them for its replicas. */
const SETTLE_MS_MAX = 600_000;

export interface Settling extends Change {
  readonly keep: 'cluster' | 'files' | undefined;
  /** Throws unless the operator agrees. */
  readonly confirm: () => Promise<void>;
}

async function ask(port: PeerPort, request: SettleRequest): Promise<Settlement> {
  const { refusal = '', settlement } = (await port.ask('settle', request, SETTLE_MS_MAX)) ?? {};
  if (settlement !== undefined) return settlement;
  throw refused(refusal || 'the server is starting, or runs a version before 0.7.0');
}

const comparison = ({ own = 0, other }: Settlement['keys']): string =>
  `This server has ${counted(own, 'key')}${other === undefined ? ': compare that with the other one' : `, and the other one has ${counted(other, 'key')}`}. If this server's data counts, do not continue.`;

function consequences(
  { gives, changedFiles, canLoadFiles, keys }: Settlement,
  keep: Settling['keep'],
): string[] {
  const files = changedFiles.join(', ');
  if (keep === 'files')
    return [
      `The server loads ${files}, which replaces the data of the whole cluster.`,
      'Every server moves its present data to kvraft/replaced, with all writes that those files lack.',
    ];
  if (gives === 'invitation')
    return [
      "The server starts a new cluster, from Redis's files if it has any. It will not have the data of the old one.",
    ];
  const ignoring = `The server ignores ${files}, and its next save moves that to kvraft/replaced. No client will see the writes that only Redis has.`;
  if (gives === 'files')
    return [ignoring, ...(canLoadFiles ? ['Replicas whose files have nothing more do the same.'] : [])];
  return [
    comparison(keys),
    'The server moves its data to kvraft/replaced, and joins the other cluster. No client will see the writes that only this server has.',
    ...(files === '' ? [] : [ignoring]),
  ];
}

function checkChoice({ gives, remedy, canLoadFiles }: Settlement, keep: Settling['keep']): void {
  if (gives === null) throw refused(remedy);
  const toLoad = canLoadFiles
    ? '--keep files to load them instead'
    : 'to use them instead, run kvraft settle --keep files beside a member that has them and starts without replicaof';
  if (gives === 'files' && (keep === undefined || (keep === 'files' && !canLoadFiles)))
    throw refused(`add --keep cluster to give up Redis's files, or ${toLoad}`);
  if (gives !== 'files' && keep === 'files')
    throw refused("--keep files applies only if Redis has changed the server's files");
}

export async function settle(port: PeerPort, settling: Settling): Promise<{ readonly isSettled: boolean }> {
  const { reporter, keep } = settling;
  const found = await ask(port, {});
  if (found.cause === '') {
    reporter.info('This server has no conflict to settle.');
    return { isSettled: true };
  }
  reporter.info(`Conflict: ${found.cause}.`);
  checkChoice(found, keep);
  for (const line of consequences(found, keep)) reporter.info(line);
  if (settling.isDryRun) return { isSettled: false };
  await settling.confirm();
  await ask(port, { conflict: found.conflict, loadsFiles: keep === 'files' });
  reporter.info('The conflict is settled. kvraft status shows when the server has the data of its cluster.');
  return { isSettled: true };
}
