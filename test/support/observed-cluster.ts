/** Three servers for heavy Redis work, and a bystander that checks that the work costs others only time. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { BystanderOptions, BystanderReport } from './bystander-thread.ts';
import { freePorts } from './ports.ts';
import { ProcessCluster } from './processes.ts';
import { reserveCores } from './reserved-cores.ts';
import { RawRedis } from './server/protocols/redis/redis.ts';

const SERVERS = 3;
const MEMORY_BYTES_MAX = 2 ** 30;
/** The servers keep appending entries while they remove deleted data in the background. */
const BACKGROUND_MS_MAX = 600_000;

/** A process that speaks the Redis protocol on 127.0.0.1. */
export interface RedisProcess {
  readonly port: number;
  readonly pid: number;
}

/**
 * Runs `work` on the leader of a new cluster of servers with 2 GiB, while a client of each server holds a lease of three seconds. Fails if a lease
 * expires, the term changes, the replicas differ, or a server exceeds 1 GiB of anonymous memory. Returns the peak memory in bytes.
 */
export async function runObserved(work: (leader: RedisProcess) => Promise<void>): Promise<number> {
  const [redisPorts, etcdPorts] = [await freePorts(SERVERS), await freePorts(SERVERS)];
  await using cluster = await ProcessCluster.create(SERVERS, { memoryBytesMax: '2GiB' }, (id) => ({
    RedisPort: redisPorts[id],
    EtcdPort: etcdPorts[id],
  }));
  cluster.startAll();
  const leader = await cluster.leader();
  using redis = new RawRedis(redisPorts[leader]!);
  await redis.until('del ready', /^:0$/);
  const { term } = await cluster.converged();

  const pids = cluster.ids.map((id) => cluster.pid(id)!);
  // A leader that waits for a core half of the time hands over, which would look like an election that the work caused.
  const unpin = reserveCores(pids[leader]!, pids.toSpliced(leader, 1));
  const workerData: BystanderOptions = { etcdPorts, pids };
  const bystander = new Worker(new URL('./bystander-thread.js', import.meta.url), { workerData });
  await using _ = { [Symbol.asyncDispose]: () => bystander.terminate().then(unpin) };
  await once(bystander, 'message');
  const reported = once(bystander, 'message') as Promise<[BystanderReport]>;
  // If a server exits, the work fails with the better message.
  reported.catch(() => undefined);
  await work({ port: redisPorts[leader]!, pid: pids[leader]! });
  // A read returns once its server has applied all of the work.
  for (const port of redisPorts) {
    using reader = new RawRedis(port);
    await reader.expect(['exists ready', ':0']);
  }
  bystander.postMessage('stop');
  const [{ peakBytes, losses }] = await reported;
  const after = await cluster.converged(BACKGROUND_MS_MAX);

  const logs = [...cluster.logs].map(([id, log]) => `server ${id}: …${log.slice(-2_000)}`).join('\n');
  assert.equal(after.term, term, `the term has changed\n${logs}`);
  assert.deepEqual(losses, [], `a lease was lost ${losses.join()}\n${logs}`);
  assert(peakBytes < MEMORY_BYTES_MAX, `a server used ${peakBytes >> 20} MiB`);
  return peakBytes;
}
