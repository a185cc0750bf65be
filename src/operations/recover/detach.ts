/** `kvraft detach`: turns a replica of `redis-server` into a single server with a copy of the data. */
import { counted } from '../../base/counted.ts';
import { orNull } from '../../base/or-null.ts';
import { poll } from '../../base/retry.ts';
import { KvraftError } from '../../common/errors.ts';
import type { Detachment } from '../../server/protocols/redis/replication.ts';
import type { PeerPort } from '../admin/peer-port.ts';
import type { Change } from '../change.ts';
import { refused } from '../refused.ts';

const POLL_MS = 200;

export interface Detaching extends Change {
  /** Throws unless the operator agrees. */
  readonly confirm: () => Promise<void>;
  /** The server gets another secret, so each request needs its files again. */
  readonly openPort: () => Promise<PeerPort>;
}

async function ask(port: PeerPort, isDryRun: boolean): Promise<Detachment> {
  const { refusal = '', detachment } = (await port.ask('detach', { isDryRun })) ?? {};
  if (detachment !== undefined) return detachment;
  throw refused(refusal || 'the server is starting, or runs a version before 0.7.0');
}

export async function detach({
  reporter,
  isDryRun,
  confirm,
  openPort,
}: Detaching): Promise<{ readonly isDetached: boolean }> {
  const port = await openPort();
  const { clusterId, keys, canLeave } = await ask(port, true);
  reporter.info(
    `The server leaves its cluster, and continues by itself with a copy of ${counted(keys, 'key')}, and the users and settings of its own configuration.`,
  );
  if (!canLeave)
    reporter.warn(
      'the server has no leader, so the copy can lack the last writes, and its cluster will count it as a member that is down',
    );
  if (isDryRun) return { isDetached: false };
  await confirm();
  const before = await port.status();
  await ask(port, false);
  reporter.info("Waiting for the server to write Redis's files, and to load them.");
  const hasEnded = async (): Promise<boolean> => {
    const current = await openPort().catch(() => port);
    const now = await current.status();
    const isMemberAgain =
      now.up && now.clusterId === clusterId && (await ask(current, true).then(Boolean, () => false));
    if (isMemberAgain || (before.up && !now.up && orNull(() => process.kill(before.pid, 0)) === null))
      throw new KvraftError(
        'ABORTED',
        'the server is not detached: read its log, remove the cause, and repeat the command',
      );
    return now.up && now.clusterId !== clusterId && now.clusterId !== '' && now.closed === '';
  };
  await poll(hasEnded, { delayMs: POLL_MS });
  reporter.info(
    'The server is a single one now. Its data as a member is in kvraft/replaced, which you can delete.',
  );
  return { isDetached: true };
}
