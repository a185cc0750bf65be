/** A replica whose link has stalled looks like a Redis without writers, so the switch also asks its master. */
import { setTimeout as sleep } from 'node:timers/promises';
import { KvraftError, messageOf } from '../../../common/errors.ts';
import { IMPORT_CLIENT_NAME, type RedisConnection } from '../redis-connection.ts';
import { readInfo, refuseIfStale, type RedisInfo } from '../redis-info.ts';
import { RedisSocket, type RedisEndpoint } from '../redis-socket.ts';
import { positionOf } from './checkpoint.ts';

const POLL_MS = 20;

export const isReplica = ({ fields }: RedisInfo): boolean => fields.get('role') === 'slave';

/** Resolves once the source has all writes that its master, if any, has accepted so far. */
export async function awaitMaster({ send, endpoint }: RedisConnection): Promise<void> {
  let info = await readInfo(send);
  const master = positionOf(await masterInfo(endpoint, info));
  const deadlineMs = performance.now() + endpoint.timeoutMs;
  while (positionOf(info).replicationId !== master.replicationId || positionOf(info).offset < master.offset) {
    if (performance.now() > deadlineMs) throw unconfirmed('lacks the last writes of its master');
    await sleep(POLL_MS);
    info = await readInfo(send);
  }
}

/** Follows a chain of replicas to its start, with the same credentials and TLS files. */
export async function masterInfo(endpoint: RedisEndpoint, info: RedisInfo): Promise<RedisInfo> {
  if (!isReplica(info)) return info;
  refuseIfStale(info);
  const [host, port] = [info.fields.get('master_host') as string, Number(info.fields.get('master_port'))];
  const tls = endpoint.tls && { ...endpoint.tls, servername: undefined };
  return masterInfo(endpoint, await infoAt({ ...endpoint, host, port, tls, address: `${host}:${port}` }));
}

async function infoAt(endpoint: RedisEndpoint): Promise<RedisInfo> {
  const socket = new RedisSocket(endpoint);
  try {
    await socket.logIn(IMPORT_CLIENT_NAME);
    return await readInfo((_, commands) => socket.ask(commands));
  } catch (error) {
    throw unconfirmed(`cannot be compared with its master (${messageOf(error)})`);
  } finally {
    socket.close();
  }
}

const unconfirmed = (reason: string): KvraftError =>
  new KvraftError(
    'ABORTED',
    `this replica ${reason}: for the switch, run the import with the URL of the master`,
  );
