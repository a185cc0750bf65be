/**
 * The size test under a memory limit: every request gets its reply, or an error that names a limit and changes nothing. A killed server
 * fails the test. `KVRAFT_TEST_MEMORY` sets the limits in MiB, such as `256,512`.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectSocket, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { encodeReply } from '#dist/api/redis/reply.js';
import { connect } from '#dist/client/index.js';
import type { Args } from '../../fuzz/redis-differential/endpoints.ts';
import { argsOf, fixtures } from '../../fuzz/redis-differential/size/cases.ts';
import { byTier, soak } from '../../support/full.ts';
import { limitedCluster, limitsMib, MIB, withoutMemoryGroups as skip } from '../../support/memory-groups.ts';
import { anonymousBytesOf } from '../../support/process-usage.ts';
import { until } from '../../support/processes.ts';

const LIMITS_MIB = limitsMib(byTier([256], [256], [256, 512, 2_048]));
/** Elements per MiB of memory. Most replies are just accepted at one of these sizes, and refused at the next. */
const DENSITIES = soak ? [500, 1_000, 2_000] : [1_000];

const END = '$3\r\nend\r\n';
const REFUSAL = /^-(ERR|EXECABORT).*(BytesMax|redisWorkMs|previous errors|exceed the limit of \d+ bytes)/m;

const words = (line: string): Args => line.split(' ');

/** Sends a request, and discards all of the response but its last characters. */
async function tailOf(socket: Socket, request: string | Buffer, end: string): Promise<string> {
  let tail = '';
  socket.write(request, 'latin1');
  for await (const chunk of socket.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    tail = (tail + chunk.toString('latin1', Math.max(0, chunk.length - 500))).slice(-500);
    if (tail.endsWith(end)) return tail;
  }
  throw new Error('the server closed the connection');
}

const encoded = (commands: readonly Args[]): Buffer =>
  Buffer.from([...commands, ['ECHO', 'end']].map((args) => encodeReply(args, 2)).join(''), 'latin1');

/** Returns true if the last of these Redis commands was refused. */
async function sendTo(socket: Socket, commands: Buffer): Promise<boolean> {
  const tail = await tailOf(socket, commands, END);
  assert(REFUSAL.test(tail) || !/^-(?!NOTBUSY)[A-Z]/m.test(tail), tail);
  return REFUSAL.test(tail);
}

async function startServer(t: TestContext, mib: number, peakBytesMax = mib * MIB) {
  const settings = { requestTimeoutMs: 600_000, historyBytesMax: 64 * MIB };
  const { cluster, ports: all, assertAlive } = await limitedCluster(t, 1, mib * MIB, settings);
  const ports = all[0]!;
  cluster.startAll();
  await cluster.leader();
  const open = (port: number): Socket => {
    const socket = connectSocket({ host: '127.0.0.1', port, noDelay: true }).on('error', () => undefined);
    t.after(() => socket.destroy());
    return socket;
  };
  const socket = open(ports.RedisPort);
  const versionNow = async (): Promise<number | undefined> => (await cluster.status(0))?.version;

  /** Runs requests of any protocol, which return true if they were refused, and reports the server's peak memory. */
  const observe = async (name: string, run: () => Promise<boolean>): Promise<boolean> => {
    const [before, pid] = [await versionNow(), cluster.pid(0)!];
    let peakBytes = 0;
    const sampler = setInterval(() => {
      if (cluster.pid(0) === pid) peakBytes = Math.max(peakBytes, anonymousBytesOf(pid) || 0);
    }, 5);
    const startMs = performance.now();
    const isRefused = await run()
      .catch((cause: unknown) => {
        throw new Error(
          `${name} failed at ${peakBytes >> 20} MiB: ${cluster.running.length > 0 ? 'running' : 'dead'}, …${cluster.logs.get(0)?.slice(-300)}`,
          { cause },
        );
      })
      .finally(() => clearInterval(sampler));
    const tookMs = Math.round(performance.now() - startMs);
    t.diagnostic(`${name}: ${isRefused ? 'refused' : 'answered'} in ${tookMs} ms, ${peakBytes >> 20} MiB`);
    assertAlive(name);
    assert(peakBytes <= peakBytesMax, `${name} took the server to ${peakBytes >> 20} MiB`);
    if (isRefused) assert.equal(await versionNow(), before, `${name} was refused, but changed the store`);
    return isRefused;
  };
  const send = (commands: readonly Args[]): Promise<boolean> => sendTo(socket, encoded(commands));
  const request = (name: string, ...commands: Args[]): Promise<boolean> =>
    observe(name, () => send(commands));
  /** The removal of many keys continues in the background, and changes the version. */
  const flush = async (): Promise<void> => {
    await send([['FLUSHALL']]);
    await until('the keys are gone', async () => (await cluster.status(0))?.keys === 0, 600_000);
  };
  /** Halves a command until it is accepted. Its items can have one, two or three arguments. */
  const fill = async (args: Args): Promise<void> => {
    if (!(await send([args]))) return;
    const head = args[0] === 'MSET' ? 1 : 2;
    const half = head + 6 * Math.floor((args.length - head) / 12);
    assert(half > head, `${args[0]} was refused`);
    await fill(args.slice(0, half));
    await fill(args.slice(0, head).concat(args.slice(half)));
  };
  const count = async (line: string): Promise<number> =>
    Number.parseInt((await tailOf(socket, encoded([words(line)]), END)).slice(1), 10);
  return { cluster, ports, open, observe, send, request, flush, fill, count };
}

const range = (length: number): number[] => Array.from({ length }, (_, at) => at);

const scripts = (keys: number): Record<string, string> => ({
  'returns one string many times': `local t, out = redis.call('get', 'v:0'), {} for i = 1, ${keys} do out[i] = t end return out`,
  'returns one table many times': `local t = {} for i = 1, 1000 do t[i] = i end local u = {} for i = 1, 1000 do u[i] = t end local n = 0 for i = 0, ${keys - 1} do n = n + #redis.call('get', 'v:' .. i) end return {u, u, u, u, u, u, u, u, u, u}`,
  'keeps all values': `local t = {} for i = 0, ${keys - 1} do t[i] = redis.call('get', 'v:' .. i) end return 1`,
  'encodes one value many times': `local t, v = {}, redis.call('get', 'v:0') for i = 0, ${keys - 1} do t[i + 1] = v redis.call('get', 'v:' .. i) end return #cjson.encode(t)`,
  'passes one value many times': `local t, v = {}, redis.call('get', 'v:0') for i = 0, ${keys - 1} do t[i + 1] = v redis.call('get', 'v:' .. i) end return redis.call('rpush', 'out', unpack(t))`,
  'rewrites all values': `for i = 0, ${keys - 1} do redis.call('set', 'v:' .. i, redis.call('get', 'v:' .. i)) end`,
  'measures all values': `for i = 0, ${keys - 1} do redis.call('memory', 'usage', 'v:' .. i) end`,
  'creates many keys': `for i = 0, ${keys - 1} do redis.call('get', 'v:' .. i) for j = 1, 2000 do redis.call('hset', 'h:' .. i .. ':' .. j, 'f', j) end end`,
});

for (const mib of LIMITS_MIB) {
  /** A value of each of these keys has 1 MiB. */
  const keys = Math.ceil(1.1 * mib);
  const value = 'v'.repeat(MIB);

  for (const [name, fixture] of Object.entries(fixtures))
    test(`${mib} MiB, ${name}: every Redis command is answered or refused`, { skip }, async (t) => {
      const { request, send, flush, fill, count } = await startServer(t, mib);
      for (const size of DENSITIES.map((density) => density * mib)) {
        let filled = Infinity;
        for (const line of [...fixture.linear, ...fixture.constant]) {
          if ((await count(fixture.probe)) < 0.9 * filled) {
            await flush();
            for (const args of fixture.fill(size)) await fill(args);
            filled = await count(fixture.probe);
          }
          await request(`${line} at ${size}`, argsOf(line, size));
          await send([words('UNLINK out')]);
        }
      }
    });

  test(
    `${mib} MiB: blocks and scripts on more data than memory are answered or refused`,
    { skip },
    async (t) => {
      const { request, send, flush, fill } = await startServer(t, mib);
      for (const at of range(keys)) await fill(['MSET', `v:${at}`, `${at}`.padEnd(MIB, 'v')]);
      const names = range(keys).map((at) => `v:${at}`);
      for (const count of [keys, ...[2, 4, 8, 16, 32].map((part) => Math.floor(keys / part))]) {
        const some = names.slice(0, count);
        await request(`MGET of ${count}`, ['MGET', ...some]);
        await request(`BITOP of ${count}`, ['BITOP', 'OR', 'bits', ...some]);
        const block = some.map((key) => ['GETEX', key, 'EX', '100000']);
        await request(`a block on ${count}`, ['MULTI'], ...block, ['EXEC']);
        for (const [what, script] of Object.entries(scripts(count)))
          await request(`a script that ${what} (${count})`, ['EVAL', script, '0']);
        await send([words('UNLINK out bits')]);
      }
      await flush();
      for (const _ of range(keys)) await fill(['RPUSH', 'jobs', value]);
      const drain = [['MULTI'], words('LRANGE jobs 0 -1'), words('DEL jobs'), ['EXEC']];
      assert.equal(await request('a drain of the list', ...drain), true);
      assert.equal(await request('a copy of the list', words('COPY jobs out')), false);
      assert.equal(await request('a trim of the list', words('LTRIM jobs 0 9')), false);
      assert.equal(await request('a drain of the rest', ...drain), false);
    },
  );

  test(`${mib} MiB: many clients with large requests and replies are all answered`, { skip }, async (t) => {
    const { ports, open, observe, fill, count } = await startServer(t, mib);
    const sockets = range(100).map(() => open(ports.RedisPort));
    const fromAll = (name: string, commandsOf: (at: number) => Args[], clients = sockets): Promise<boolean> =>
      observe(name, async () => {
        // A client that encoded its next request meanwhile would count as stalled.
        const requests = clients.map((_, at) => encoded(commandsOf(at)));
        const refusals = await Promise.all(clients.map((socket, at) => sendTo(socket, requests[at]!)));
        assert(!refusals.includes(true), `${name} were refused`);
        return false;
      });
    await fromAll('large writes', (at) => range(mib / 64).map((each) => ['SET', `${at}:${each}`, value]));
    await fromAll('large reads', (at) => range(mib / 64).map((each) => ['GET', `${at}:${each}`]));
    for (const _ of range(mib / 32)) await fill(['RPUSH', 'jobs', value]);
    const block = [['MULTI'], words('LRANGE jobs 0 -1'), words('INCR count'), ['EXEC']];
    await fromAll('writes with large replies', () => block, sockets.slice(0, 50));
    await observe('writes with large replies that are never read', async () => {
      const deaf = range(30).map(() => open(ports.RedisPort).pause());
      for (const socket of deaf) socket.write(encoded(block));
      await until(
        'all writes have been executed',
        async () => (await count('INCRBY count 0')) === 80,
        300_000,
      );
      for (const socket of deaf) socket.destroy();
      return false;
    });
    await fromAll(
      'the largest values',
      (at) => [['SET', `${at}`, value.repeat(mib < 384 ? 8 : 16)]],
      sockets.slice(0, 10),
    );
  });

  test(`${mib} MiB: concurrent reads and writes get the largest replies`, { skip }, async (t) => {
    const { ports, open, observe, request, fill } = await startServer(t, mib);
    const fields = range(40 * mib).map((at) => `f${at}`);
    for (let at = 0; at < fields.length; at += 100)
      await fill([
        'HSET',
        'hash',
        ...fields.slice(at, at + 100).flatMap((name) => [name, value.slice(0, 10_000)]),
      ]);
    const read = ['HMGET', 'hash', ...fields.slice(0, Math.min(6.5 * mib, 9_000))];
    const requests = [encoded([read]), encoded([['MULTI'], words('INCR count'), read, ['EXEC']])];
    const sockets = range(12).map(() => open(ports.RedisPort));
    for (const _ of range(3)) {
      assert(await request('the whole hash', ['MULTI'], words('HGETALL hash'), words('DEL hash'), ['EXEC']));
      await observe('reads and writes', async () => {
        const refusals = await Promise.all(sockets.map((socket, at) => sendTo(socket, requests[at % 2]!)));
        assert(!refusals.includes(true));
        return false;
      });
    }
  });

  test(
    `${mib} MiB: the other protocols answer or refuse requests on more data than memory`,
    { skip },
    async (t) => {
      const { cluster, ports, open, observe } = await startServer(t, mib);
      const options = { servers: `127.0.0.1:${cluster.address(0).ClientPort}`, timeout: 600_000 };
      await using db = await connect(options);
      const names = range(keys).map((at) => `key/${at}`);
      const small = range(500 * mib).map((at) => `small/${at}`);
      for (const key of names) await db.put(key, value);
      for (let at = 0; at < small.length; at += 4_000)
        await Promise.all(small.slice(at, at + 4_000).map((key) => db.put(key, 'v')));

      const answered = (name: string, run: () => Promise<unknown>): Promise<boolean> =>
        observe(name, () => run().then(() => false));
      await answered('a range of the typed client', async () => {
        let count = 0;
        for await (const _ of db.range({ prefix: 'key/' })) count++;
        assert.equal(count, keys);
      });
      await answered('gets of the typed client', () =>
        Promise.all(names.map(async (key) => void (await db.get(key)))),
      );
      await answered('swaps of the typed client', () =>
        Promise.all(names.slice(0, 200).map(async (key) => void (await db.getset(key, value)))),
      );
      await answered('a memcached get', () =>
        tailOf(open(ports.MemcachedPort), `get ${names.join(' ')}\r\n`, 'END\r\n'),
      );
      await answered('text gets', () => {
        const gets = names.map((key) => `get ${key}\r\n`).join('');
        return tailOf(open(cluster.address(0).ClientPort), `${gets}get none\r\n`, 'ERR_NOT_FOUND\r\n');
      });

      await answered('gets of many memcached clients', () =>
        Promise.all(
          names.slice(0, 200).map((key) => tailOf(open(ports.MemcachedPort), `get ${key}\r\n`, 'END\r\n')),
        ),
      );
      const fetchAll = (name: string, run: (key: string) => Promise<Response>): Promise<boolean> =>
        answered(name, () =>
          Promise.all(
            names.slice(0, 200).map(async (key) => {
              const response = await run(key);
              const text = await response.text();
              assert(response.ok ? text.length >= MIB : /too many requests/.test(text), text.slice(0, 200));
            }),
          ),
        );

      const http = (name: string, port: number, path: string, init: RequestInit = {}): Promise<boolean> =>
        observe(name, async () => {
          const response = await fetch(`http://127.0.0.1:${port}${path}`, init);
          if (response.ok) await response.body?.pipeTo(new WritableStream());
          else assert.match(await response.text(), /memory|limit|too large/);
          return !response.ok;
        });
      const post = (body: object): RequestInit => ({
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
      });
      await fetchAll('gets of many HTTP clients', (key) =>
        fetch(`http://127.0.0.1:${ports.HttpPort}/v1/keys/${key}`),
      );
      await fetchAll('gets of many etcd clients', (key) =>
        fetch(`http://127.0.0.1:${ports.EtcdPort}/v3/kv/range`, post({ key: btoa(key) })),
      );
      await answered('gets of many typed clients', async () => {
        const clients = await Promise.all(range(100).map(() => connect(options)));
        await Promise.all(
          clients.map((client, at) => client.getMany(names.slice(at, at + 4)).finally(() => client.close())),
        );
      });
      for (const prefix of ['key', 'key/1', 'key/20', 'small', 'small/1']) {
        const all = { key: btoa(prefix), range_end: btoa(`${prefix}~`) };
        const etcd = (name: string, method: string, body: object): Promise<boolean> =>
          http(`${name} of ${prefix}`, ports.EtcdPort, `/v3/kv/${method}`, post(body));
        await http(
          `an HTTP list of ${prefix}`,
          ports.HttpPort,
          `/v1/keys?prefix=${prefix}&values=text&limit=1000`,
        );
        await etcd('an etcd range', 'range', all);
        await etcd('a sorted etcd range', 'range', { ...all, sort_target: 'VALUE', limit: 10 });
        const success = [
          { request_put: { key: btoa('seen'), value: '' } },
          { request_range: { ...all, count_only: true } },
        ];
        await etcd('an etcd transaction', 'txn', { success });
      }
      for (const prefix of ['key/1', 'small']) {
        const from = (await cluster.status(0))!.version + 2;
        const all = { key: btoa(prefix), range_end: btoa(`${prefix}~`) };
        await http(`an etcd deletion of ${prefix}`, ports.EtcdPort, '/v3/kv/deleterange', post(all));
        await answered(`an etcd watch of ${prefix}`, async () => {
          const body = JSON.stringify({ create_request: { ...all, start_revision: from, prev_kv: true } });
          const socket = open(ports.EtcdPort);
          socket.write(
            `POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
          );
          for await (const chunk of socket) if (/"events"|"canceled"/.test(String(chunk))) break;
          if (!socket.closed) await once(socket, 'close');
        });
      }
      await http('an HTTP deletion', ports.HttpPort, '/v1/keys?prefix=key/', { method: 'DELETE' });
    },
  );

  test(`${mib} MiB: the largest responses in JSON leave a margin`, { skip }, async (t) => {
    const { cluster, ports, observe, send } = await startServer(t, mib, 0.8 * mib * MIB);
    await using db = await connect({ servers: `127.0.0.1:${cluster.address(0).ClientPort}` });
    const versionNow = async (): Promise<number> => (await cluster.status(0))!.version;
    /** Returns once these bytes have arrived, because a stream never ends. */
    const read = async (response: Response, bytesMin: number): Promise<boolean> => {
      let bytes = 0;
      for await (const chunk of response.body!) if ((bytes += chunk.length) > bytesMin) return false;
      throw new Error(`the response has status ${response.status}, and only ${bytes} bytes`);
    };

    const all = { key: btoa('key/'), range_end: btoa('key0') };
    // Up to 16 MiB are encoded in one turn. A server with 256 MiB refuses more than 25 MiB.
    for (const count of [15, 15, 21, 21]) {
      const etcd = (name: string, path: string, body: object): Promise<boolean> =>
        observe(`${name} of ${count} MiB`, async () => {
          const init = { method: 'POST', body: JSON.stringify(body) };
          return read(
            await fetch(`http://127.0.0.1:${ports.EtcdPort}/v3/${path}`, init),
            (4 / 3) * count * MIB,
          );
        });
      for (const at of range(count)) await db.put(`key/${at}`, value);
      await etcd('a range', 'kv/range', all);
      await etcd('a sorted range', 'kv/range', { ...all, sort_target: 'VALUE' });
      await etcd('a transaction', 'kv/txn', { success: [{ request_range: all }] });
      const from = (await versionNow()) + 2;
      await etcd('a deletion', 'kv/deleterange', { ...all, prev_kv: true });
      await etcd('a watch', 'watch', { create_request: { ...all, start_revision: from, prev_kv: true } });
    }

    // As text, each zero byte of a bitmap takes six bytes.
    assert(!(await send([words(`SETBIT bitmap ${64 * MIB - 1} 0`), words('APPEND bitmap a')])));
    const get = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${ports.HttpPort}/v1/${path}`);
    const list = 'keys?prefix=redis/0/bitmap&values=text';
    for (const [path, copies] of [
      [list, 1],
      [`${list}&delimiter=/`, 1],
      ['history/redis/0/bitmap?values=text', 2],
      [`changes?values=text&previous=true&from=${await versionNow()}`, 2],
    ] as const)
      await observe(path, async () => read(await get(path), copies * 48 * MIB));
    await observe('lists of many clients that do not read', async () => {
      const responses = await Promise.all(range(50).map(() => get(list)));
      assert(responses.some(({ ok }) => ok) && responses.every(({ ok, status }) => ok || status === 503));
      await Promise.all(responses.map(async ({ body }) => body?.cancel()));
      return false;
    });
  });
}
