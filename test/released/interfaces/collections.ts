import { commands, run, type Call as CommandCall } from './commands.ts';
import { base64, call, etcdGateway } from './etcd.ts';
import { http, post, type Asked } from './http.ts';
import type { Interface } from './interface.ts';
import { redisCalls } from './redis-commands.ts';
import { redisResp2 } from './redis.ts';
import { batch, rpc, type Message } from './rpc.ts';
import { openSteps, via, type Step } from './steps.ts';
import { textProtocol } from './text-protocol.ts';
import { typedClient, type Call } from './typed-client.ts';

const KEY = 'redis/0/user';
/** The features of an RPC client that accepts collections. */
const FEATURES = 15;

/** An RPC block with one command for database 0. Every number in it is below 128, so it takes one byte. */
const block = (...words: readonly string[]): string =>
  [2, 0, 0, 0, 1, words.length, ...words.flatMap((word) => [word.length, word]), 0]
    .map((part) => (typeof part === 'number' ? String.fromCharCode(part) : part))
    .join('');

const shell = `
redis RPUSH jobs a b --db 2
redis LRANGE jobs 0 -1 --db 2
redis HGETALL user --json
get ${KEY}
get ${KEY} --json
`;

const undoShell = `
redis DEL user
undo ${KEY}
get ${KEY}
redis DEL jobs --db 2
`;

const steps: readonly Step[] = [
  ...via(redisResp2, ...redisCalls('HSET user name Ada; SET text value')),
  ...via<Call>(
    typedClient,
    { call: 'getMany', with: [[KEY, 'redis/0/text']] },
    { call: 'append', with: [KEY, 'a'] },
    { call: 'history', with: [KEY, { limit: 1 }] },
  ),
  ...via<Asked>(
    http,
    { path: `/v1/keys/${KEY}` },
    { path: `/v1/keys?prefix=${KEY}&values=text` },
    { path: '/metrics?queue=0/jobs' },
    { path: `/v1/changes?prefix=${KEY}&from=#1`, events: 1 },
    { method: 'PATCH', path: `/v1/keys/${KEY}?op=getset`, body: 'a' },
    post('/v1/redis', { commands: [['HGETALL', 'user']], ifVersion: '#1' }),
    post('/v1/redis', { commands: [['DEL', 'user']], ifVersion: 1 }),
    post('/v1/redis', {
      db: 1,
      commands: [
        ['SET', 'a', { base64: '/wA=' }],
        ['MGET', 'a', 'none'],
        ['INCRBY', 'n', '9007199254740993'],
      ],
    }),
  ),
  ...via<Message>(
    rpc,
    ['hello', 1, FEATURES, ''],
    [1],
    [5, false, [KEY]],
    [27, block('HGET', 'user', 'name')],
    [27, block('HGET', 'user', 'name'), '#1'],
    [27, block('DEL', 'user')],
    batch(1, [
      [18, null, block('SADD', 'tags', 'a')],
      [4, KEY, '!'],
    ]),
    // A client without the feature gets another status.
    ['hello', 1, 0, ''],
    batch(2, [[4, KEY, '!']]),
  ),
  ...via(textProtocol, { dialect: 'kvraft', to: 'leader', text: `get ${KEY}\r\n` }),
  ...via(
    etcdGateway,
    call('kv/range', { key: base64(KEY) }),
    call('kv/put', { key: base64(KEY), ignore_value: true }),
  ),
  ...via<CommandCall>(
    commands,
    { arguments: ['shell'], input: shell },
    { arguments: ['redis', 'GET', 'user'] },
    { arguments: ['export', '--prefix', KEY, '--quiet'] },
    {
      arguments: [
        ...['watch', KEY, '--from-version', '#1', '--count', '1'],
        ...['--exec', 'echo $KVRAFT_EVENT_COLLECTION'],
      ],
    },
    run('export --format rdb dump.rdb', 'code'),
    { arguments: ['shell'], input: undoShell },
    run('load dump.rdb', 'code'),
    run('redis LRANGE jobs 0 -1 --db 2'),
    run('load input --format rdb', 'code', { input: 'REDIS0009 truncated' }),
  ),
];

/** How the other protocols and the command line read and change Redis collections. */
export const collections: Interface<Step> = {
  name: 'collections',
  users: 'programs that use Redis keys through other protocols',
  requests: () => steps,
  open: openSteps,
};
