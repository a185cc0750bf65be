import { lookup } from 'node:dns';
import { once } from 'node:events';
import { Agent, request, type IncomingMessage } from 'node:http';
import type { LookupFunction } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RunningPod } from './kubelet.ts';
import type { Namespace } from './namespace.ts';

/** How long the Service still routes new connections to a deleted pod. */
const LAG_MS = 2_000;
const PAUSE_MS = 20;

/**
 * Writes over HTTP as `default` through a stand-in for the Service `kvraft` while `work` runs, without retries. One client
 * connects for each request, and two keep their connections. Returns the number of writes and their failures.
 */
export async function writeDuring(
  namespace: Namespace,
  port: number,
  work: () => Promise<unknown>,
): Promise<{ readonly writes: number; readonly failures: readonly string[] }> {
  const lastReadyMs = new Map<RunningPod, number>();
  const failures: string[] = [];
  const auth = `default:${namespace.passwordOf('default', 0)}`;
  let [writes, connections] = [0, 0];
  const route: LookupFunction = (_, options, done) => {
    const nowMs = performance.now();
    for (const pod of namespace.servers) if (pod.isReady) lastReadyMs.set(pod, nowMs);
    const endpoints = [...lastReadyMs].filter(([, ms]) => nowMs - ms < LAG_MS);
    lookup(endpoints[connections++ % endpoints.length]?.[0].ip ?? '127.0.0.1', options, done);
  };
  const write = async (agent: Agent): Promise<void> => {
    const host = `kvraft.${namespace.name}.svc`;
    const sent = request({ host, port, agent, auth, lookup: route, method: 'PUT', path: '/v1/keys/traffic' });
    const [response] = (await once(sent.end(String(writes++)), 'response')) as [IncomingMessage];
    const body = await text(response);
    if ((response.statusCode ?? 500) >= 300) throw new Error(body);
  };
  const ended = new AbortController();
  const clients = [false, true, true].map(async (keepAlive) => {
    const agent = new Agent({ keepAlive });
    for (; !ended.signal.aborted; await sleep(PAUSE_MS))
      await write(agent).catch((error: unknown) => failures.push(String(error)));
    agent.destroy();
  });
  await work().finally(() => ended.abort());
  await Promise.all(clients);
  return { writes, failures };
}
