/** What a client without a login can do with `publicSentinel`, on a Sentinel port and on a Redis port without one. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { dirname, join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { connect } from 'kvraft';
import { portCommands } from '#dist/server/protocols/redis/dispatch.js';
import { commands } from '#dist/state/redis/table.js';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster } from '../../support/processes.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';

const host = '127.0.0.1';
const password = 'zebra-password';

const REDIS_PY = `
import sys
from redis.sentinel import Sentinel
sentinel = Sentinel([('${host}', int(sys.argv[1]))], password='${password}')
print(sentinel.master_for('kvraft').incr('python'), len(sentinel.discover_slaves('kvraft')))`;

/** The commands that do not fail for a guest with meaningless arguments. */
async function admitted(port: number): Promise<string[]> {
  const names: string[] = [];
  for (const { name, arity } of [...commands, ...portCommands]) {
    using redis = new RawRedis(port);
    const args = name.split('|');
    while (args.length < Math.abs(arity)) args.push('1');
    if (!/^-(NOAUTH|ERR unknown command|EXECABORT .*(NOAUTH|unknown command))/.test(await redis.call(args)))
      names.push(name);
  }
  return [...new Set(names)].filter((name) => !name.startsWith('sentinel|')).sort();
}

for (const hasPort of [true, false])
  describe(hasPort ? 'a Sentinel port' : 'a Redis port without a Sentinel port', () => {
    let cluster: ProcessCluster;
    let dataPorts: number[];
    let sentinelPorts: number[];
    const loggedIn = async (port: number): Promise<RawRedis> => {
      const redis = new RawRedis(port);
      await redis.until(`AUTH ${password}`, /^\+OK/);
      return redis;
    };

    before(async () => {
      const ports = await freePorts(6);
      [dataPorts, sentinelPorts] = [ports.slice(0, 3), hasPort ? ports.slice(3) : ports.slice(0, 3)];
      cluster = await ProcessCluster.create(3, { publicSentinel: true }, (id) => ({
        RedisPort: dataPorts[id],
        ...(hasPort && { SentinelPort: sentinelPorts[id] }),
      }));
      cluster.startAll();
      const servers = [{ host, port: cluster.address(await cluster.leader()).ClientPort }];
      await using db = await connect({ servers });
      await db.access.setUser('default', { password, roles: ['admin'] });
      await using admin = await connect({ servers, user: 'default', password });
      await admin.access.enable();
      await cluster.converged();
    });
    after(() => cluster[Symbol.asyncDispose]());

    test('admits only the commands of Sentinel clients', async () => {
      const everywhere = ['auth', 'quit', 'reset'];
      const asSentinel = ['client|setinfo', 'client|setname', 'hello', 'ping', 'punsubscribe', 'unsubscribe'];
      const expected = hasPort ? ['auth', 'quit', 'info', 'role'] : everywhere;
      assert.deepEqual(await admitted(sentinelPorts[0]!), [...expected, ...asSentinel].sort());
      if (hasPort) assert.deepEqual(await admitted(dataPorts[0]!), everywhere);
    });

    test('gives a guest the same replies whatever the users do', async () => {
      const requests = ['HELLO 2', 'INFO', 'INFO everything', 'ROLE', 'SENTINEL masters', 'SENTINEL myid'];
      for (const name of ['master', 'replicas', 'sentinels', 'ckquorum', 'get-master-addr-by-name'])
        requests.push(`SENTINEL ${name} kvraft`);
      const observe = async (): Promise<string[]> => {
        using guest = new RawRedis(sentinelPorts[0]!);
        await guest.expect(['CLIENT SETINFO lib-name redis-py', '+OK']);
        await guest.until('SENTINEL replicas kvraft', /^\*2 (?![^]*s_down)/);
        const replies: string[] = [];
        for (const request of requests) replies.push(await guest.call(request));
        return replies;
      };
      const quiet = await observe();
      using user = await loggedIn(dataPorts[0]!);
      await user.expect(['SET zebra 1', '+OK'], ['CLIENT SETNAME zebra', '+OK'], ['SUBSCRIBE zebra', /:1$/]);
      assert.deepEqual(await observe(), quiet);
      assert.doesNotMatch(quiet.join(), /(offset|epoch) \$\d+ [1-9]|uptime|process_id/);
    });

    test("delivers no user's message to a guest, until it logs in and subscribes again", async () => {
      using guest = new RawRedis(sentinelPorts[0]!);
      using user = await loggedIn(dataPorts[0]!);
      await guest.call('HELLO 3');
      await guest.expect(
        ['SUBSCRIBE zebra', /^-NOAUTH/],
        [`PSUBSCRIBE ${'*'.repeat(65)}`, /^-NOAUTH/],
        ['PSUBSCRIBE +switch-* jobs.*', /^-NOAUTH/],
        ['SUBSCRIBE +switch-master', /:1$/],
        ['PSUBSCRIBE *', /:2$/],
      );
      await user.expect(['PUBLISH zebra 1', ':0'], ['PUBLISH +switch-master forged', ':0']);
      await guest.expect(['PING', '+PONG'], ['AUTH wrong', /^-WRONGPASS/], [`AUTH ${password}`, '+OK']);
      await guest.expect(['PSUBSCRIBE *', /:2$/]);
      await user.expect(['PUBLISH zebra 2', ':1']);
      if (!hasPort) assert.match(await guest.next(), /zebra \$1 2$/);
      await guest.expect(['UNSUBSCRIBE', /:1$/], ['PUNSUBSCRIBE', /:0$/]);
      await user.expect(['PUBLISH zebra 3', ':0']);
    });

    test('leads redis-py to the master', { skip: whyWithout('celery') }, async () => {
      const python = join(dirname(programFile('celery')), 'python');
      const { stdout } = await promisify(execFile)(python, ['-c', REDIS_PY, String(sentinelPorts[0])]);
      assert.equal(stdout, '1 2\n');
    });

    test('leads ioredis through a failover, with and without a Sentinel password', async (t) => {
      const leader = await cluster.leader();
      using guest = new RawRedis(sentinelPorts[(leader + 1) % 3]!);
      await guest.expect(['SENTINEL master kvraft', /^\*/], ['PSUBSCRIBE +switch-*', /:1$/]);
      const sentinels = sentinelPorts.map((port) => ({ host, port }));
      const clients = [{}, { sentinelPassword: password }].map((login) => {
        const options = {
          name: 'kvraft',
          sentinels,
          password,
          failoverDetector: true,
          maxRetriesPerRequest: null,
        };
        const redis = new Redis({ ...options, ...login }).on('error', () => undefined);
        t.after(() => redis.disconnect());
        return redis;
      });
      await Promise.all(clients.map((redis) => once(redis, 'failoverSubscribed')));
      await cluster.kill('SIGKILL', leader);
      for (const redis of clients) assert.equal(await redis.set('a', 1), 'OK');
      assert.match(
        await guest.next(),
        new RegExp(`\\+switch-master \\$\\d+ kvraft ${host} ${dataPorts[leader]} `),
      );
    });
  });
