/** Servers that crash on one request. */
import type { ProcessCluster } from '../processes.ts';
import { until } from '../processes.ts';
import { runPrinted } from './advice.ts';
import type { Fault } from './fault.ts';

/** See planted-bug.ts. */
export const POISON = '6660001';
export type Bug = 'exception' | 'heap' | 'kill';

const SUPERVISE_MS = 100;

/** The variables that plant the bug in a kvraft process. */
export const withBug = (bug: Bug): Record<string, string> => ({
  PLANTED_BUG: bug,
  PLANTED_NUMBER: POISON,
  NODE_OPTIONS: `--max-old-space-size=128 --import=${new URL('planted-bug.js', import.meta.url).href}`,
});

/** Takes effect at the next start of the servers. */
export function plantBug(cluster: ProcessCluster, bug: Bug, ids = cluster.ids): void {
  const variables = Object.entries(withBug(bug)).map(([name, value]) => `${name}=${value}`);
  for (const id of ids) cluster.launchers.set(id, ['prlimit', '--core=0', 'env', ...variables]);
}

/** Restarts the servers that exit, as a service manager does, until the result is disposed of. */
export function supervise(cluster: ProcessCluster): Disposable {
  const timer = setInterval(
    () => cluster.start(...cluster.ids.filter((id) => !cluster.running.includes(id))),
    SUPERVISE_MS,
  );
  return { [Symbol.dispose]: () => clearInterval(timer) };
}

/** Waits until the servers report a fatal request. */
export async function untilStopped(cluster: ProcessCluster, ids = cluster.ids): Promise<void> {
  const hasStopped = async (id: number): Promise<boolean> =>
    (await cluster.status(id))?.integrity?.fatalRequest !== undefined;
  await until(
    'the servers have stopped at the request',
    async () => (await Promise.all(ids.map(hasStopped))).every(Boolean),
    90_000,
  );
}

export const FATAL_REQUESTS: readonly Fault[] = [
  {
    name: 'a request throws on every server',
    code: 'fatal-request',
    summary: /^servers 0, 1, 2 cannot apply log entry \d+: .*increment, key "counter".* throws RangeError/,
    advice: /more memory or a fixed version; to continue without it/,
    exitCode: 1,
    async plant(cluster) {
      const { servers } = cluster;
      plantBug(servers, 'exception');
      await cluster.start();
      const db = await cluster.connect(0, { timeout: 2_000 });
      await db.put('counter', POISON);
      using _ = supervise(servers);
      await db.increment('counter').catch(() => undefined);
      await untilStopped(servers);
      const { ids } = servers;
      return { blamed: ids, unready: ids, follow: (problem) => runPrinted(problem, 'recover', '--yes') };
    },
  },
];
