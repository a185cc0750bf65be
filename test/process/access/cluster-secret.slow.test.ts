import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { connect, type Client } from 'kvraft/client';
import { secretKey, type ClusterSecret } from '#dist/replication/net/cluster-secret.js';
import { full } from '../../support/full.ts';
import { kvraft, kvraftIn } from '../../support/command.ts';
import { ProcessCluster, until, useProductionTimeouts } from '../../support/processes.ts';
import { RELEASE_6, releasedBuild, whyNotBuildable } from '../../support/released.ts';
import { root } from '../../support/root.ts';

useProductionTimeouts();

const OLD = 'the-old-secret-of-the-cluster-of-this-test';
const NEW = 'the-new-secret-of-the-cluster-of-this-test';
const today = root;
/** The number of writes to wait for between steps. */
const WRITES = 20;

const secretOf = (text: string): ClusterSecret => ({
  current: () => [secretKey(text)],
  isRequired: false,
});

/** Writes values sequentially, and fails on the first rejected write. */
class Writer {
  readonly #client: Client;
  readonly #ended: Promise<void>;
  #isOver = false;
  #writes = 0;
  longestPauseMs = 0;

  constructor(client: Client) {
    this.#client = client;
    this.#ended = this.#write();
  }

  async #write(): Promise<void> {
    while (!this.#isOver) {
      const sinceMs = performance.now();
      await this.#client.put('count', String(++this.#writes));
      this.longestPauseMs = Math.max(this.longestPauseMs, performance.now() - sinceMs);
    }
  }

  async progress(): Promise<void> {
    const enough = this.#writes + WRITES;
    await Promise.race([until('writes are acknowledged', async () => this.#writes >= enough), this.#ended]);
  }

  async end(): Promise<void> {
    this.#isOver = true;
    await this.#ended;
    assert.equal((await this.#client.get('count'))?.string(), String(this.#writes));
  }
}

/** The servers that `kvraft status` reports as not having the secret yet. */
async function withoutSecret(cluster: ProcessCluster): Promise<number[]> {
  const env = { KVRAFT_CLUSTER_SECRET: OLD, KVRAFT_CLUSTER_SECRET_REQUIRED: 'true' };
  const { stdout } = await kvraftIn({ env }, 'status', '--config', cluster.configFile);
  const lines = stdout.matchAll(
    /^ +server (\d) refused the connection: .* does not have the required cluster secret/gm,
  );
  return [...lines].map(([, id]) => Number(id));
}

/** Introduces and rotates a secret on three servers, each with its own secret file, as on separate machines. */
async function roll(t: TestContext, builds: readonly string[]): Promise<void> {
  await using cluster = await ProcessCluster.create(3);
  const fileOf = (id: number): string => join(cluster.folder, `secret-${id}`);
  const write = (id: number, ...secrets: string[]): void =>
    writeFileSync(fileOf(id), secrets.join('\n'), { mode: 0o600 });
  const restart = async (id: number): Promise<void> => {
    await cluster.kill('SIGTERM', id);
    cluster.start(id);
    await cluster.up();
    await cluster.leader();
    await writer.progress();
  };
  for (const id of cluster.ids) cluster.builds.set(id, builds[id] ?? today);
  cluster.startAll();
  await cluster.leader();
  const servers = cluster.servers.map(({ ClientPort }) => `127.0.0.1:${ClientPort}`);
  await using client = await connect({ servers, timeout: 10_000 });
  const writer = new Writer(client);
  await writer.progress();

  // Add the secret to one server at a time. Until then, a server may run a released version.
  cluster.secret = secretOf(OLD);
  for (const id of cluster.ids) {
    write(id, OLD);
    cluster.builds.set(id, today);
    cluster.configure(id, { clusterSecretFile: fileOf(id), clusterSecretRequired: false });
    await restart(id);
    const lacking = cluster.ids.filter((other) => other > id);
    assert.deepEqual(await withoutSecret(cluster), lacking);
  }
  for (const id of cluster.ids) {
    cluster.configure(id, { clusterSecretFile: fileOf(id) });
    await restart(id);
  }
  const stranger = await kvraft('status', '--config', cluster.configFile);
  assert.equal(stranger.code, 2);
  assert.match(stranger.stdout, /server 0 refused the connection: .* the cluster secret is required/);

  // Rotate without a restart: add the new secret everywhere, then remove the old one.
  for (const id of cluster.ids) write(id, OLD, NEW);
  cluster.secret = secretOf(NEW);
  for (const id of cluster.ids) await until('the new secret is accepted', () => cluster.status(id));
  for (const id of cluster.ids) write(id, NEW);
  cluster.secret = secretOf(OLD);
  for (const id of cluster.ids)
    await until('the old secret is rejected', async () => (await cluster.status(id)) === null);
  cluster.secret = secretOf(NEW);
  for (const id of cluster.ids) await restart(id);
  await writer.end();
  t.diagnostic(`the slowest write took ${Math.round(writer.longestPauseMs)} ms`);
  await cluster.converged();
}

test('a cluster secret can be added, required and rotated under write load', (t) => roll(t, []));

test(
  'a cluster secret can be added during an upgrade from a released version',
  { skip: full ? whyNotBuildable(RELEASE_6) : 'only in the full tests' },
  async (t) => roll(t, Array<string>(3).fill(await releasedBuild(RELEASE_6))),
);

test('a server without the secret is excluded and logs the reason, while the others keep serving', async () => {
  await using cluster = await ProcessCluster.create(3, { clusterSecret: OLD });
  cluster.secret = secretOf(OLD);
  cluster.configure(2, { clusterSecret: undefined });
  cluster.startAll();
  await cluster.settled({ ids: [0, 1] });
  await until('the third server logs the reason', async () =>
    /the peer rejected this server: the cluster secret is required/.test(cluster.logs.get(2) ?? ''),
  );
  assert.equal((await cluster.status(2))?.leaderId, null);

  const target = `127.0.0.1:${cluster.address(0).LogPort}`;
  const joining = await kvraftIn({ env: { KVRAFT_PATH: cluster.folder } }, 'server', '3', '--join', target);
  assert.match(joining.stderr, /the cluster secret is required.*KVRAFT_CLUSTER_SECRET_FILE/);
});
