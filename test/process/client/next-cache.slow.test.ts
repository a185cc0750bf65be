import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync, mkdtempSync, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { Program } from '../../support/command.ts';
import { root } from '../../support/root.ts';
import { next, platforms, skipWithout } from '../../support/platforms.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

const BUILD_MS_MAX = 180_000;

/** The data source returns a new number for each request, so a page shows whether it was regenerated. */
let count = 0;
const source = createServer((_request, response) => response.end(String(++count))).listen(0, '127.0.0.1');
await once(source, 'listening');
after(() => source.close());

test(
  'two instances of a Next.js application serve the same pages, even while the leader is killed',
  {
    skip: skipWithout(next),
  },
  async (context) => {
    // Build inside the checkout, so that Next.js can resolve its packages.
    mkdirSync(join(root, '.build'), { recursive: true });
    const cwd = mkdtempSync(join(root, '.build', 'next-'));
    context.after(() => rmSync(cwd, { recursive: true, force: true }));
    cpSync(join(platforms, 'next-app'), cwd, { recursive: true });
    symlinkSync(join(platforms, 'node_modules'), join(cwd, 'node_modules'));

    const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
    const typed = [...['--strict', '--skipLibCheck', '--noEmit', '--module', 'nodenext'], 'types.mts'];
    const compiled = await new Program(tsc, ['--ignoreConfig', ...typed], { cwd }).ended(BUILD_MS_MAX);
    assert.equal(compiled.code, 0, compiled.stdout);

    await using cluster = await ProcessCluster.create(3);
    const env = {
      SERVERS: cluster.servers.map(({ ClientPort }) => `127.0.0.1:${ClientPort}`).join(),
      SOURCE: `http://127.0.0.1:${(source.address() as AddressInfo).port}`,
      NEXT_TELEMETRY_DISABLED: '1',
    };
    // Build before the cluster is started, as in a real deployment.
    const built = await new Program(next, ['build'], { cwd, env }).ended(BUILD_MS_MAX);
    assert.equal(built.code, 0, built.stdout + built.stderr);
    assert.doesNotMatch(built.stderr, /kvraft|UNREACHABLE/);

    cluster.startAll();
    await cluster.leader();
    const ports = await freePorts(2);
    using one = new Program(next, ['start', '--port', String(ports[0])], { cwd, env });
    using other = new Program(next, ['start', '--port', String(ports[1])], { cwd, env });
    await until('both instances are ready', async () =>
      [one, other].every(({ stdout }) => stdout.includes('Ready in')),
    );

    const ask = async (instance: number, path: string, body?: object): Promise<string> => {
      const options = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) };
      const response = await fetch(`http://127.0.0.1:${ports[instance]}${path}`, options);
      const text = await response.text();
      assert.equal(response.status, 200, text);
      return text;
    };
    const numberOf = async (instance: number, path: string): Promise<number> =>
      Number(/number (\d+)\./.exec(await ask(instance, path))?.[1]);
    /** Waits until both instances show the same number, because Next.js may revalidate after responding. */
    const shown = (path: string, after = 0): Promise<number> =>
      until(`both instances show the same number above ${after} for ${path}`, async () => {
        const number = await numberOf(0, path);
        return number > after && (await numberOf(1, path)) === number && number;
      });

    for (const tag of ['static', 'live']) {
      const path = `/${tag}`;
      let last = await shown(path);
      const isNewer = async (): Promise<void> => {
        last = await shown(path, last);
      };

      await ask(0, '/revalidate', { tag });
      await isNewer();
      await ask(1, '/revalidate', { path });
      await isNewer();

      // The first request after this revalidation still gets the stale page.
      await ask(1, '/revalidate', { tag, profile: 'max' });
      assert.equal(await numberOf(0, path), last);
      await until('the page is regenerated', async () => (await numberOf(0, path)) > last);
      await isNewer();

      // The server that was killed before is needed for the next majority.
      await cluster.up();
      const leader = await cluster.leader();
      const killed = cluster.kill('SIGKILL', leader);
      assert.equal(await shown(path), last);
      await ask(0, '/revalidate', { tag });
      await isNewer();
      await killed;
      cluster.start(leader);
    }
    assert.equal(one.stderr + other.stderr, '');
  },
);
