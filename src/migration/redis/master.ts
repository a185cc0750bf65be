/** A replica whose link has stalled looks like a Redis without writers, so the switch also asks its master. */
import { poll } from '../../base/retry.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { positionOf } from './follow/checkpoint.ts';
import type { RedisConnection } from './redis-connection.ts';
import { isReplica, readInfo, refuseIfStale, type RedisInfo } from './redis-info.ts';
import { askOnce, movedTo, type RedisEndpoint } from './redis-socket.ts';

const POLL_MS = 20;

export interface Server {
  readonly endpoint: RedisEndpoint;
  readonly info: RedisInfo;
}

const unconfirmed = (reason: string): string =>
  `this replica ${reason}: for the switch, run the import with the URL of the master`;

export class MasterUnreachable extends KvraftError {
  constructor(cause: unknown) {
    super('ABORTED', unconfirmed(`cannot be compared with its master (${messageOf(cause)})`));
  }
}

/** Resolves once the source has all writes that its master, if any, has accepted so far. */
export async function awaitMaster({ send, endpoint }: RedisConnection): Promise<void> {
  const first = await readInfo(send);
  const master = positionOf((await masterOf({ endpoint, info: first })).info);
  const hasCaughtUp = async (attempts: number): Promise<boolean> => {
    const { replicationId, offset } = positionOf(attempts === 0 ? first : await readInfo(send));
    return replicationId === master.replicationId && offset >= master.offset;
  };
  if (!(await poll(hasCaughtUp, { delayMs: POLL_MS, timeoutMs: endpoint.timeoutMs })))
    throw new KvraftError('ABORTED', unconfirmed('lacks the last writes of its master'));
}

/** Follows a chain of replicas to its start, with the same credentials and TLS files. */
export async function masterOf({ endpoint, info }: Server): Promise<Server> {
  if (!isReplica(info)) return { endpoint, info };
  refuseIfStale(info);
  const [host, port] = [info.fields.get('master_host') as string, Number(info.fields.get('master_port'))];
  const next = movedTo(endpoint, { host, port });
  const nextInfo = await infoAt(next).catch((error: unknown) => {
    throw new MasterUnreachable(error);
  });
  return masterOf({ endpoint: next, info: nextInfo });
}

export const infoAt = (endpoint: RedisEndpoint): Promise<RedisInfo> =>
  readInfo((_, commands) => askOnce(endpoint, commands));
