// `npm run build && node bench/kubernetes-beside-etcd.mjs [--rounds 3] [--objects 10000] [--stores
// etcd,kvraft-etcd]`: runs Kubernetes alternately on three kvraft and three etcd servers. Measures the time
// until `kube-apiserver` is ready, on first start and after a restart. With `--objects`, also measures
// creating that many objects and deleting their namespace. Requires `node test/third-party/programs/install.mjs`.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { cpuSeconds } from '../dist/test/support/process-usage.js';
import { createSystem } from '../dist/bench/systems/installed.js';
import { isHealthy } from '../dist/test/support/etcd.js';
import { Kubernetes } from '../dist/test/support/kubernetes.js';
import { until } from '../dist/test/support/processes.js';
import { programFile } from '../dist/test/support/programs.js';

const { values: options } = parseArgs({
  options: {
    rounds: { type: 'string', default: '3' },
    objects: { type: 'string', default: '0' },
    stores: { type: 'string', default: 'etcd,kvraft-etcd' },
  },
});
const objects = Number(options.objects);
const CLIENTS = 16;
const DELETED_MS_MAX = 600_000;
const NAMESPACES = '/api/v1/namespaces';

process.env.PATH = `${dirname(programFile('etcd'))}${delimiter}${process.env.PATH}`;
const folder = mkdtempSync(join(process.env.BENCH_FOLDER ?? tmpdir(), 'kvraft-kubernetes-'));

async function expectStatus(api, expected, ...request) {
  const { status, text } = await api.ask(...request);
  if (status !== expected) throw new Error(`${request[0]} ${request[1]}: ${status} ${text}`);
}

async function createObjects(api) {
  await expectStatus(api, 201, 'POST', NAMESPACES, { metadata: { name: 'full' } });
  let next = 0;
  const client = async () => {
    while (next < objects) {
      const map = { metadata: { name: `map-${next++}` }, data: { text: 'x'.repeat(500) } };
      await expectStatus(api, 201, 'POST', `${NAMESPACES}/full/configmaps`, map);
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));
}

async function deleteNamespace(kubernetes) {
  const { api } = kubernetes;
  await expectStatus(api, 200, 'DELETE', `${NAMESPACES}/full`);
  const isGone = async () => (await api.ask('GET', `${NAMESPACES}/full`)).status === 404;
  await until('the namespace is deleted', isGone, DELETED_MS_MAX);
}

async function measure(store) {
  const system = await createSystem(store, { folder, keysMax: 0 });
  await system.start();
  for (const port of system.ports) await isHealthy(port);
  const figures = [];
  const time = async (what, action) => {
    const usedS = () => system.pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
    const [sinceMs, before] = [performance.now(), usedS()];
    const result = await action();
    const seconds = ((performance.now() - sinceMs) / 1_000).toFixed(1);
    figures.push(`${what} ${seconds} s (${(usedS() - before).toFixed(1)} s of store CPU time)`);
    return result;
  };
  const first = await time('ready', () => Kubernetes.start(system.ports));
  await first[Symbol.asyncDispose]();
  const kubernetes = await time('ready again', () => Kubernetes.start(system.ports));
  try {
    if (objects > 0) {
      await time('created', () => createObjects(kubernetes.api));
      kubernetes.startControllers();
      await time('deleted', () => deleteNamespace(kubernetes));
    }
  } finally {
    await kubernetes[Symbol.asyncDispose]();
    await system.stop();
  }
  console.log([store.padEnd(12), ...figures].join('  '));
}

try {
  for (let round = 0; round < Number(options.rounds); round++)
    for (const store of options.stores.split(',')) await measure(store);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
