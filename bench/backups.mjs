// Measures continuous backups. Run `npm run setup` first.
//   node bench/backups.mjs queue      the servers' processor time under BullMQ, and what a disaster loses (S3, encrypted)
//   node bench/backups.mjs size 0.5   the time and memory of a snapshot and a restore of this many GB (a directory)
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { connect } from '../dist/client/index.js';
import { Command } from '../dist/test/support/command.js';
import { restorable, startBackup } from '../dist/test/support/continuous-backup.js';
import { platforms } from '../dist/test/support/platforms.js';
import { freePorts } from '../dist/test/support/ports.js';
import { anonymousBytesOf, processorMsOf } from '../dist/test/support/process-usage.js';
import { ProcessCluster, until } from '../dist/test/support/processes.js';
import { startS3 } from '../dist/test/support/s3.js';

const HOUR_MS = 3_600_000;
/** On a saturated machine, any further process makes batches larger, and so makes each job look cheaper. */
const JOBS_PER_SECOND = 100;
const PAIRS = 5;
const PHASE_MS = 10_000;
const VALUE_BYTES = 4_000;

async function startEmpty(cluster) {
  await cluster.kill('SIGKILL', ...cluster.running);
  rmSync(join(cluster.folder, 'data'), { recursive: true, force: true });
  cluster.startAll();
  return cluster.leader();
}

/** Prints the time until `finished` resolves, and the program's peak of anonymous memory. */
async function measure(name, program, finished) {
  const startMs = performance.now();
  let bytes = 0;
  const sample = () => (bytes = Math.max(bytes, anonymousBytesOf(program.process.pid) || 0));
  const timer = setInterval(() => program.process.exitCode === null && sample(), 100);
  await finished.finally(() => clearInterval(timer));
  console.log(
    `${name}: ${((performance.now() - startMs) / 1_000).toFixed(1)} s, ${Math.round(bytes / 2 ** 20)} MiB`,
  );
}

async function restore(cluster, ...args) {
  const command = new Command('restore', ...args, '--config', cluster.configFile);
  await measure('restore', command, command.ended(HOUR_MS));
  assert.equal(command.process.exitCode, 0, command.stderr);
}

async function stop(backup) {
  backup.process.kill('SIGTERM');
  await backup.ended();
}

async function measureSize(cluster, gigabytes) {
  await startEmpty(cluster);
  const client = await connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}`, timeout: HOUR_MS });
  const keys = Math.round((gigabytes * 1e9) / VALUE_BYTES);
  let next = 0;
  const fill = async () => {
    while (next < keys) await client.put(`key/${String(next++).padStart(9, '0')}`, randomBytes(VALUE_BYTES));
  };
  await Promise.all(Array.from({ length: 500 }, fill));
  await client.close();
  const location = join(cluster.folder, 'backup');
  mkdirSync(location);
  const backup = startBackup(cluster, location);
  await measure(
    'snapshot',
    backup,
    until('the snapshot is stored', async () => backup.stderr.includes('stored the snapshot'), HOUR_MS),
  );
  await stop(backup);
  await startEmpty(cluster);
  await restore(cluster, location);
  assert.equal((await cluster.converged()).keys, keys);
}

/** Adds and processes jobs at a fixed rate. `addedAtMs` is indexed by job id. */
function startQueue(port) {
  const { Queue, Worker } = createRequire(join(platforms, 'package.json'))('bullmq');
  const connection = { host: '127.0.0.1', port, retryStrategy: () => null };
  const queue = new Queue('bench', { connection }).on('error', () => undefined);
  const worker = new Worker('bench', async () => undefined, { connection, concurrency: 50 }).on(
    'error',
    () => undefined,
  );
  const addedAtMs = [];
  const add = async () => {
    const { id } = await queue.add('job', randomBytes(150).toString('base64'), { removeOnComplete: true });
    addedAtMs[id] = performance.now();
  };
  const timer = setInterval(() => {
    for (let count = 0; count < JOBS_PER_SECOND / 50; count++) add().catch(() => undefined);
  }, 20);
  const close = () => {
    clearInterval(timer);
    void Promise.allSettled([queue.close(), worker.close(true)]);
  };
  return { addedAtMs, close };
}

async function measureQueue(cluster, ports) {
  const { addedAtMs, close } = startQueue(ports[await startEmpty(cluster)]);
  const [identity, key, location] = [
    await generateIdentity(),
    join(cluster.folder, 'key.txt'),
    's3://backups/bench/',
  ];
  writeFileSync(key, identity);
  const processorMs = () => cluster.ids.reduce((sum, id) => sum + processorMsOf(cluster.pid(id)), 0);
  const msPerJob = async () => {
    const [ms, jobs] = [processorMs(), addedAtMs.length];
    await sleep(PHASE_MS);
    return (processorMs() - ms) / (addedAtMs.length - jobs);
  };
  await sleep(2 * PHASE_MS);
  for (let pair = 1; pair <= PAIRS; pair++) {
    const without = await msPerJob();
    const backup = startBackup(cluster, location, '--recipient', await identityToRecipient(identity));
    await restorable(location, (await cluster.status(0)).version);
    console.log(
      `${without.toFixed(3)} ms per job; with the backup ×${((await msPerJob()) / without).toFixed(3)}`,
    );
    if (pair < PAIRS) await stop(backup);
  }
  await sleep(Math.random() * 1_000);
  await cluster.kill('SIGKILL', ...cluster.ids);
  close();
  await startEmpty(cluster);
  await restore(cluster, location, '--identity', key);
  const lastId = Number(
    (await new Command('get', 'redis/0/bull:bench:id', '--config', cluster.configFile).ended()).stdout,
  );
  const lostMs = addedAtMs.at(-1) - (addedAtMs[lastId] ?? addedAtMs.at(-1));
  console.log(
    `restored ${lastId} of ${addedAtMs.length - 1} jobs; the last ${Math.round(lostMs)} ms are missing`,
  );
}

const [mode, gigabytes = '0.5'] = process.argv.slice(2);
assert.ok(mode === 'queue' || mode === 'size', 'the first argument is "queue" or "size"');
const ports = await freePorts(3);
const s3 = mode === 'queue' ? await startS3() : null;
const cluster = await ProcessCluster.create(s3 === null ? 1 : 3, {}, (id) => ({ RedisPort: ports[id] }));
try {
  await (s3 === null ? measureSize(cluster, Number(gigabytes)) : measureQueue(cluster, ports));
} finally {
  await cluster[Symbol.asyncDispose]();
  await s3?.[Symbol.asyncDispose]();
}
