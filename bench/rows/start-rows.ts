/** These rows measure servers that have just started. */
import { isListening } from '../systems/ports.ts';
import { until } from '../systems/system.ts';
import { measureLoad, type LoadShape } from './load-rows.ts';
import type { Row } from './row.ts';
import { ratio, value } from './sample.ts';
import { standard } from './standard.ts';

const FIRST_MS = 10_000;
const LISTEN_POLL_MS = 10;
const lone: LoadShape = { work: 'write', connections: 1, depth: 1 };

/** Measures the warm servers first, so that the load generator is equally warm for the new ones. */
const newServersRow: Row = {
  id: 'start-writes',
  title: 'write, 1 connection, first 10 s of new servers',
  ...{ systems: ['kvraft', 'etcd'], keys: standard.keys, group: 'goals', ownSystems: () => ({}) },
  metrics: [
    { key: 'perSecond', label: 'per second', digits: 0 },
    { key: 'p50Ms', label: 'p50 ms', digits: 2 },
    { key: 'p99Ms', label: 'p99 ms', digits: 2 },
    { key: 'warmPerSecond', label: 'warm, per second', digits: 0 },
    { key: 'share', label: 'share', digits: 2 },
  ],
  goals: [{ text: 'rate ≥ 0.8 × warm', sense: '≥', bound: 0.8, of: value('share') }],
  async measure(system, effort) {
    const measureMs = Math.min(FIRST_MS, effort.measureMs);
    await system.start();
    await measureLoad(system, { ...lone, connections: 50 }, { ...effort, measureMs });
    const warm = await measureLoad(system, lone, { ...effort, warmUpMs: measureMs, measureMs });
    await system.startAgain();
    const { values } = await measureLoad(system, lone, { ...effort, warmUpMs: 0, measureMs });
    const warmPerSecond = warm.values['perSecond'] ?? 0;
    return { values: { ...values, warmPerSecond, share: (values['perSecond'] ?? 0) / warmPerSecond } };
  },
};

const listenRow: Row = {
  id: 'start-five',
  title: 'five servers started together, until all listen',
  ...{
    systems: ['kvraft', 'baseline'],
    keys: 0,
    group: 'goals',
    rounds: 5,
    ownSystems: () => ({ servers: 5 }),
  },
  metrics: [
    { key: 'listenMs', label: 'all listen, ms', digits: 0 },
    { key: 'leaderMs', label: 'all know the leader, ms', digits: 0 },
  ],
  goals: [{ text: 'time ≤ 0.75 × baseline', sense: '≤', bound: 0.75, of: ratio('listenMs', 'baseline') }],
  async measure(system) {
    const startMs = performance.now();
    for (const server of system.servers) server.start();
    for (const port of system.ports)
      await until(`port ${port} listens`, async () => (await isListening(port)) || null, {
        pollMs: LISTEN_POLL_MS,
      });
    const listenMs = performance.now() - startMs;
    await system.leader();
    return { values: { listenMs, leaderMs: performance.now() - startMs } };
  },
};

/** The test support is compiled without declarations. */
const testSupport = async <Module>(name: string): Promise<Module> =>
  (await import(`#dist/test/support/${name}.js`)) as Module;

interface KubernetesSupport {
  readonly Kubernetes: { start(etcdPorts: readonly number[]): Promise<AsyncDisposable> };
}
const { whyWithout } = await testSupport<{ whyWithout: (name: string) => string | false }>('programs');

const kubernetesRow: Row = {
  id: 'start-kubernetes',
  title: 'kube-apiserver ready on new servers',
  ...{ systems: ['kvraft-etcd', 'etcd'], keys: 0, group: 'goals', rounds: 3, ownSystems: () => ({}) },
  whySkipped: () => whyWithout('kube-apiserver'),
  metrics: [{ key: 'readyMs', label: 'ready, ms', digits: 0 }],
  goals: [{ text: 'time ≤ 1 × etcd', sense: '≤', bound: 1, of: ratio('readyMs', 'etcd', 'kvraft-etcd') }],
  async measure(system) {
    const { Kubernetes } = await testSupport<KubernetesSupport>('kubernetes');
    await system.start();
    const startMs = performance.now();
    const kubernetes = await Kubernetes.start(system.ports);
    const readyMs = performance.now() - startMs;
    await kubernetes[Symbol.asyncDispose]();
    return { values: { readyMs } };
  },
};

export const startRows: readonly Row[] = [newServersRow, listenRow, kubernetesRow];
