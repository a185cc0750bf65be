/** The writes of every protocol count against rate quotas. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { allProtocols, type AllProtocols } from '#test/support/all-protocols.js';
import { setOp } from '#test/support/policy/rpc.js';

const KEY = 'redis/0/limited';
const KV = 'etcdserverpb.KV';
const put = { key: Buffer.from(KEY), value: Buffer.from('1') };

type Write = readonly [name: string, refusal: RegExp, send: (to: AllProtocols) => Promise<unknown>];

const redis = (...commands: string[]): Write => [
  `Redis ${commands.join('; ')}`,
  /-TRYAGAIN/,
  async (to) => {
    const replies: string[] = [];
    for (const command of commands) replies.push(await to.redis.call(command));
    return replies;
  },
];

const block = { database: 0, resp: 2, commands: [['set', 'limited', '1']], watched: [] } as const;

const writes: readonly Write[] = [
  ['text set', /ERR_QUOTA/, (to) => to.text(`set ${KEY} 0 1`, '1')],
  ['text delete', /ERR_QUOTA/, (to) => to.text(`delete ${KEY}`)],
  ['memcached set', /quota exceeded/, (to) => to.memcached(`set ${KEY} 0 0 1`, '1')],
  ['memcached incr', /quota exceeded/, (to) => to.memcached(`incr ${KEY} 1`)],
  ['HTTP PUT', /"status":429/, (to) => to.http('PUT', `/v1/keys/${KEY}`, '1')],
  ['HTTP DELETE', /"status":429/, (to) => to.http('DELETE', `/v1/keys/${KEY}`)],
  [
    'HTTP Redis block',
    /"status":429/,
    (to) => to.http('POST', '/v1/redis', JSON.stringify({ commands: block.commands })),
  ],
  ['RPC set', /"verdict":"rate"/, (to) => to.rpc.batch([setOp(KEY, '1')])],
  ['RPC atomic batch', /"verdict":"rate"/, (to) => to.rpc.batch([setOp(KEY, '1')], { atomic: true })],
  ['RPC Redis block', /"verdict":"rate"/, (to) => to.rpc.batch([{ op: 'redis', request: block }])],
  ['etcd Put', /too many requests/, (to) => to.etcd.ask(KV, 'Put', put)],
  ['etcd DeleteRange', /too many requests/, (to) => to.etcd.ask(KV, 'DeleteRange', { key: put.key })],
  ['etcd Txn', /too many requests/, (to) => to.etcd.ask(KV, 'Txn', { success: [{ request_put: put }] })],
  redis('set limited 1'),
  redis('mset free 1 limited 1'),
  redis('incr limited'),
  redis('del limited'),
  redis('expire limited 100'),
  redis('rename free limited'),
  redis('hset limited:hash f v'),
  redis('rpush limited:list e'),
  redis('sadd limited:set m'),
  redis('zadd limited:zset 1 m'),
  redis('xadd limited:stream * f v'),
  redis('multi', 'set limited 1', 'exec'),
  redis("eval return(redis.call('set',KEYS[1],1)) 1 limited"),
];

test('an exhausted rate quota refuses the writes of every protocol, and only for its prefix', async (t) => {
  const to = await allProtocols(t);
  const { store } = to;
  for (const [name, refusal, send] of writes) {
    const reply = (): Promise<string> => send(to).then((result) => JSON.stringify(result), String);
    await to.redis.expect(['mset free 1 limited 1', '+OK']);
    store.change({ action: 'set-quota', prefix: KEY, requests: 0 });
    store.catchUp();
    await to.redis.expect(['set free 2', '+OK']);
    const { version } = store.machine;
    assert.match(await reply(), refusal, name);
    assert.equal(store.machine.version, version, `${name} has no effect`);
    store.change({ action: 'remove-quota', prefix: KEY });
    assert.doesNotMatch(await reply(), refusal, name);
    assert.ok(store.machine.version > version, `${name} writes without the quota`);
  }
});
