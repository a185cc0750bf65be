import { commands, type Call as CommandCall } from './commands.ts';
import { base64, call, etcdGateway, type GatewayCall } from './etcd.ts';
import { http, post, type Asked } from './http.ts';
import type { Interface } from './interface.ts';
import { redisCalls } from './redis-commands.ts';
import { redisResp2 } from './redis.ts';
import { rpc, type Message } from './rpc.ts';
import { openSteps, via, type Step } from './steps.ts';
import { textProtocol } from './text-protocol.ts';
import { typedClient, type Call } from './typed-client.ts';

const root = { user: 'root', password: 'root-password' };
const ada = { user: 'ada', password: 'ada-password' };
const bob = { user: 'bob', password: 'bob-password' };
const basic = ({ user, password }: typeof ada): Record<string, string> => ({
  Authorization: `Basic ${base64(`${user}:${password}`)}`,
});
const text = (lines: string): Step[] => via(textProtocol, { dialect: 'kvraft', to: 'leader', text: lines });
const redis = (lines: string): Step[] => via(redisResp2, ...redisCalls(lines));
const command = (
  line: string,
  compare: 'json' | 'fields' | 'code',
  { user, password } = root,
): CommandCall => ({
  arguments: line.split(' '),
  environment: { KVRAFT_USER: user, KVRAFT_PASSWORD: password },
  compare,
});
const withToken = { withToken: true } as const;
const cookie = { Cookie: '$cookie' };
const permission = { key: base64('etcd/'), range_end: base64('etcd0') };

/** The last steps remove everything that the first ones create, because all interfaces share one cluster. */
const steps: readonly Step[] = [
  ...via<Call>(
    typedClient,
    { call: 'access.setRole', with: ['app', { read: ['app/', 'public/'], write: ['app/'] }] },
    { call: 'access.setUser', with: [ada.user, { password: ada.password, roles: ['app'] }] },
    { call: 'access.setUser', with: [ada.user, { ifAbsent: true }] },
    { call: 'access.removeUser', with: ['none'] },
    { call: 'access.setRole', with: ['queues', { write: ['redis/'], deny: ['flushall'], backup: true }] },
    { call: 'access.setUser', with: [bob.user, { password: bob.password, roles: ['queues'] }] },
    { call: 'quotas.set', with: ['app/', { keys: 1, bytes: 1_000, requests: 10_000 }] },
    { call: 'put', with: ['app/a', 'a'] },
    { call: 'put', with: ['app/b', 'b'] },
    { call: 'quotas.list' },
  ),
  ...via<Asked>(http, { method: 'PUT', path: '/v1/keys/app/b', body: 'b' }, { path: '/metrics' }),
  ...text('set app/b 0 1\r\nb\r\n'),
  ...via<Asked>(
    http,
    post('/v1/access', { op: 'set-quota', prefix: 'redis/', keys: 1 }),
    post('/v1/access', { op: 'set-role', role: 'web', read: ['a%2F'], write: [], manage: [] }),
    post('/v1/access', { op: 'set-role', role: 'web', backup: true, deny: ['config|set'] }),
    post('/v1/access', { op: 'set-user', user: 'web', roles: ['web'], when: 'absent' }),
    post('/v1/access', { op: 'set-user', user: 'web', roles: [], when: 'absent' }),
    {
      ...post('/v1/access', { op: 'create-token', user: 'web', ttl: 300, label: 'shop' }),
      compare: 'fields',
    },
    { path: '/v1/access', compare: 'fields' },
    post('/v1/access', { op: 'remove-user', user: 'web' }),
    post('/v1/access', { op: 'remove-role', role: 'web' }),
  ),
  ...redis('SET a a; SET b b'),
  ...via(http, post('/v1/access', { op: 'remove-quota', prefix: 'redis/' })),
  ...via<GatewayCall>(
    etcdGateway,
    call('auth/enable'),
    call('auth/user/add', { name: root.user, password: root.password }),
    call('auth/user/add', { name: root.user, password: root.password }),
    call('auth/role/add', { name: 'root' }),
    call('auth/user/grant', { user: root.user, role: 'root' }),
    call('auth/role/add', { name: 'etcd' }),
    call('auth/role/grant', { name: 'etcd', perm: { permType: 'READWRITE', ...permission } }),
    call('auth/role/get', { role: 'etcd' }),
    call('auth/user/grant', { user: ada.user, role: 'etcd' }),
    call('auth/user/get', { name: ada.user }),
    call('auth/user/list'),
    call('auth/role/list'),
    call('auth/user/revoke', { name: ada.user, role: 'etcd' }),
    call('auth/role/revoke', { role: 'etcd', ...permission }),
    call('auth/role/delete', { role: 'etcd' }),
    call('auth/enable'),
    call('kv/range', { key: base64('app/a') }),
    call('auth/authenticate', { name: ada.user, password: ada.password }),
    call('kv/range', { key: base64('app/a') }, withToken),
    call('kv/put', { key: base64('public/a') }, withToken),
  ),
  ...via<Call>(
    typedClient,
    { call: 'get', with: ['app/a'] },
    { call: 'get', with: ['app/a'], as: ada },
    { call: 'put', with: ['public/a', 'a'], as: ada },
    { call: 'access.disable', as: ada },
  ),
  ...via<Asked>(
    http,
    { path: '/v1/keys/app/a' },
    { path: '/readyz' },
    { path: '/v1/keys/app/a', headers: basic(ada) },
    { path: '/v1/keys/secret', headers: basic(ada) },
    post('/v1/login', ada),
    { path: '/v1/me', headers: cookie },
    post('/v1/logout', {}, cookie),
    { path: '/v1/keys/app/a', headers: cookie },
  ),
  ...via<Message>(
    rpc,
    ['hello', 1, 0, ''],
    [5, false, ['app/a']],
    [15, { text: ada.user }, { text: ada.password }],
    [5, false, ['app/a']],
    [5, false, ['secret']],
  ),
  ...text('get app/a\r\n'),
  ...text(`auth ${ada.user} ${ada.password}\r\nget app/a\r\nget secret\r\n`),
  ...redis(`
ada> GET a; ada> HELLO 3; ada> AUTH ${ada.user} ${ada.password}; ada> ACL WHOAMI; ada> GET a; ada> PUBLISH a a
root> HELLO 3 AUTH ${root.user} ${root.password} SETNAME admin # fields; root> GET a; other> AUTH ${ada.user} wrong
bob> AUTH ${bob.user} ${bob.password}; bob> GET a; bob> FLUSHALL; bob> EVAL 'return redis.call("FLUSHALL")' 0; bob> MONITOR
root> ACL LOG 1 # fields; root> ACL USERS # names; root> ACL GETUSER ${bob.user} # fields; root> ACL DRYRUN ${bob.user} SET a a`),
  ...via<CommandCall>(
    commands,
    command('get secret --json', 'json', ada),
    command('user may ada write public/a', 'code'),
    command('backup denied.kvb', 'code', ada),
    command('backup allowed.kvb', 'code', bob),
    command('settings set redisWorkMsBase 600', 'code', ada),
    command('compact --dry-run --json', 'json', ada),
    command('token create ada --ttl 1h --label mailer --json', 'fields'),
    { ...command('token list --json', 'fields'), values: ['tokens[].label'] },
    command('user list --json', 'fields'),
    command('role list --json', 'json'),
    command('quota list --json', 'json'),
    command('auth status --json', 'fields'),
  ),
  ...via<GatewayCall>(
    etcdGateway,
    call('auth/authenticate', { name: root.user, password: root.password }),
    call('auth/status', {}, { ...withToken, compare: 'fields' }),
    call('auth/user/changepw', { name: ada.user, password: 'another-password' }, withToken),
    call('auth/authenticate', { name: ada.user, password: ada.password }),
    call('auth/disable', {}, withToken),
    call('auth/user/delete', { name: root.user }),
    call('auth/role/delete', { role: 'root' }),
  ),
  ...via<Call>(
    typedClient,
    { call: 'access.removeUser', with: [ada.user] },
    { call: 'access.removeUser', with: [bob.user] },
    { call: 'access.removeRole', with: ['app'] },
    { call: 'access.removeRole', with: ['queues'] },
    { call: 'quotas.remove', with: ['app/'] },
  ),
];

/** Users, roles, logins and quotas, through every protocol. */
export const users: Interface<Step> = {
  name: 'users',
  users: 'clusters with authentication or quotas',
  requests: () => steps,
  open: openSteps,
};
