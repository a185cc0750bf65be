/** `kvraft settle`: an operator decides what a `redis-server` cannot prove, which is whose data counts. */
import { counted } from '../../base/counted.ts';
import { poll } from '../../base/retry.ts';
import { KvraftError } from '../../common/errors.ts';
import { addressText, type ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import { serverAddress } from '../../server/config/addresses.ts';
import type { Settlement, SettleRequest } from '../../server/protocols/redis/replication.ts';
import { PeerPort } from '../admin/peer-port.ts';
import type { Change } from '../change.ts';
import { refused } from '../refused.ts';

/** To give up its files, a primary reads them for its replicas. */
const SETTLE_MS_MAX = 600_000;
const RESTARTING = { delayMs: 100, timeoutMs: 30_000 } as const;

export interface Settling extends Change {
  readonly keep: 'cluster' | 'files' | undefined;
  readonly keys: ClusterKeys;
  /** Throws unless the operator agrees. */
  readonly confirm: () => Promise<void>;
}

async function ask(port: PeerPort, request: SettleRequest): Promise<Settlement> {
  const { refusal = '', settlement } = (await port.ask('settle', request, SETTLE_MS_MAX)) ?? {};
  if (settlement !== undefined) return settlement;
  throw refused(refusal || 'the server is starting, or runs a version before 0.7.0');
}

const ownKeys = ({ own, hasPendingEntries }: Settlement['keys']): string =>
  `${counted(own ?? 0, 'key')}${hasPendingEntries ? ' and unapplied log entries, which can add keys' : ''}`;

const comparison = (keys: Settlement['keys']): string =>
  `This server has ${ownKeys(keys)}${keys.other === null ? ': compare that with the other one' : `, and the other one has ${counted(keys.other, 'key')}`}. If this server's data counts, do not continue.`;

function consequences(
  { gives, changedFiles, canLoadFiles, keys }: Settlement,
  keep: Settling['keep'],
): string[] {
  const files = changedFiles.join(', ');
  if (keep === 'files')
    return [
      `The server loads ${files}, which replaces the data of the whole cluster.`,
      `The cluster has ${ownKeys(keys)}. Every running server moves that data to kvraft/replaced, with all writes that the others accept until this command ends.`,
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
    : 'to use them instead, run kvraft settle --keep files in the container or directory of a member that has them and starts without replicaof';
  if (gives === 'files' && (keep === undefined || (keep === 'files' && !canLoadFiles)))
    throw refused(`add --keep cluster to give up Redis's files, or ${toLoad}`);
  if (gives !== 'files' && keep === 'files')
    throw refused("--keep files applies only if Redis has changed the server's files");
}

const standingAt = (port: PeerPort) => port.ask('standing', {}).catch(() => null);

type Standing = Awaited<ReturnType<typeof standingAt>>;

/** Resolves with the standing of the server when it has loaded the files. */
async function awaitLoad(
  port: PeerPort,
  before: Standing,
  reporter: Settling['reporter'],
): Promise<Standing> {
  reporter.info('Waiting for the load.');
  // The server has another cluster from its restart on, unless it has returned to its earlier data.
  const loading = async (): Promise<Standing | false> => {
    const now = await standingAt(port);
    return now !== null && now.clusterId !== before?.clusterId && now;
  };
  const loaded = async (): Promise<Standing | false> => {
    const now = await poll(loading, RESTARTING);
    if (now != null) return now.clusterId !== '' && now.closed === '' && now;
    const message =
      'the load has not completed: read the log of the server, start it, and repeat the command';
    throw new KvraftError('ABORTED', message, { outcome: 'unknown' });
  };
  return (await poll(loaded, { delayMs: RESTARTING.delayMs })) ?? null;
}

/** Asks each other member to give up the earlier data. One that is not notified keeps it, because it can have acknowledged later writes. */
async function replaceOthers(
  port: PeerPort,
  before: Standing,
  after: Standing,
  { reporter, keys }: Settling,
): Promise<void> {
  const entries = (before?.places ?? []).flatMap(({ id, at }) =>
    at === null ? [] : { id, host: at.host, port: at.logPort },
  );
  const own = entries.find(({ id }) => id === port.id);
  const warnUnnotified = (names: readonly string[]): void => {
    if (names.length === 0) return;
    reporter.warn(
      `${names.join(' and ')} did not join. Such a server keeps the earlier data, and can serve it until it reaches this one: ` +
        'start it with a replicaof that leads here, and run kvraft settle in its container or directory',
    );
  };
  const unaddressed = [...(before?.voters ?? []), ...(before?.learners ?? [])].filter(
    (id) => id !== port.id && (own === undefined || !entries.some((each) => each.id === id)),
  );
  warnUnnotified(unaddressed.map((id) => `server ${id}`));
  if (own === undefined) return;
  const successor = {
    replaces: before?.clusterId ?? '',
    clusterId: after?.clusterId ?? '',
    serverId: own.id,
    host: own.host,
    port: own.port,
  };
  let left = entries
    .filter((each) => each !== own)
    .map((each) => new PeerPort(each.id, serverAddress({ hostname: each.host, logPort: each.port }, keys)));
  const notified = new Set<PeerPort>();
  const isReplaced = async (other: PeerPort): Promise<boolean> => {
    const { clusterId } = (await standingAt(other)) ?? {};
    if (
      clusterId === successor.replaces &&
      (await other.ask('settle', { successor }).catch(() => null))?.settlement
    )
      notified.add(other);
    return clusterId === successor.clusterId;
  };
  const haveJoined = async (): Promise<boolean> => {
    const results = await Promise.all(left.map(isReplaced));
    left = left.filter((_, at) => !results[at]);
    return left.length === 0;
  };
  await poll(haveJoined, RESTARTING);
  const nameOf = ({ address }: PeerPort): string => addressText(address);
  warnUnnotified(left.filter((other) => !notified.has(other)).map(nameOf));
  for (const other of left.filter((each) => notified.has(each)))
    reporter.warn(
      `${nameOf(other)} was asked to give up the earlier data, but has not joined yet, and can still have it: run kvraft status in its container or directory`,
    );
}

export async function settle(port: PeerPort, settling: Settling): Promise<{ readonly isSettled: boolean }> {
  const { reporter, keep } = settling;
  const found = await ask(port, {});
  if (found.cause === '' && keep === 'files')
    throw refused(
      "the server compares Redis's files only at its start: restart it, or use kvraft restore. If this command was interrupted after its load, run kvraft settle on each other server",
    );
  if (found.cause === '') {
    reporter.info('This server has no conflict to settle.');
    return { isSettled: true };
  }
  reporter.info(`Conflict: ${found.cause}.`);
  checkChoice(found, keep);
  for (const line of consequences(found, keep)) reporter.info(line);
  if (settling.isDryRun) return { isSettled: false };
  await settling.confirm();
  const before = await port.ask('standing', {});
  if (before === null) throw refused('the server is restarting: repeat the command');
  await ask(port, { conflict: found.conflict, loadsFiles: keep === 'files' });
  if (keep === 'files') await replaceOthers(port, before, await awaitLoad(port, before, reporter), settling);
  reporter.info('The conflict is settled. kvraft status shows when the server has the data of its cluster.');
  return { isSettled: true };
}
