import { commands, run, runForJson } from './commands.ts';
import { http, post, type Asked } from './http.ts';
import type { Interface } from './interface.ts';
import { redisCalls } from './redis-commands.ts';
import { redisResp2 } from './redis.ts';
import { openOwnCluster, via, type Step } from './steps.ts';
import { typedClient, type Call } from './typed-client.ts';

const root = { user: 'root', password: 'root-password' };
/** The SHA-256 of `password`. */
const DIGEST = '5e884898da28047151d0e56f8dc6292773603d0d6aabbdd62a11ef721d1542d8';

const users = `
AUTH ${root.user} ${root.password}; ACL SETUSER ada on >own #${DIGEST} ~*:own %R~read:* %W~write:* &news.* +@all -incr
ACL SETUSER guest on nopass +ping; ACL SETUSER former off >own; ACL SETUSER ada +gett; ACL GETUSER ada # fields
ACL DRYRUN ada GET read:a; ada> AUTH ada password; ada> AUTH ada own; ada> SET a:own a; ada> GET read:a; ada> SET read:a a
ada> SET write:a a; ada> GET write:a; ada> INCR n:own; ada> PUBLISH news.a a; ada> PUBLISH other a; ada> KEYS *
ada> HGETEX read:h FIELDS 1 a; ada> HGETEX read:h PERSIST FIELDS 1 a
author> AUTH author author-password; author> FUNCTION FLUSH
guest> AUTH former own; guest> AUTH guest any; guest> PING; guest> GET a
exporter> AUTH exporter exporter-password; exporter> SLOWLOG LEN # types; exporter> MONITOR
ACL DELUSER guest none; CONFIG SET acllog-max-len 64; CONFIG GET acllog-max-len acl-pubsub-default # map`;

const steps: readonly Step[] = [
  ...via(
    commands,
    runForJson('role add exporter --allow slowlog --allow client|list --dry-run', 'isDryRun'),
    runForJson('role add exporter --allow slowlog --allow client|list', 'isDryRun'),
    run('role add exporter', 'code'),
    run('role set sessions --rule ~*:session --rule +@all', 'code'),
  ),
  ...via<Asked>(
    http,
    post('/v1/access', { op: 'set-role', role: 'web', allow: ['info'], rules: ['%R~web:*'] }),
    post('/v1/access', { op: 'set-user', user: 'web', roles: ['web'] }),
    post('/v1/access', { op: 'set-role', role: 'web', ifVersion: 1 }),
    { ...post('/v1/access', { op: 'remove-role', role: 'web', dryRun: true }), compare: 'fields' },
    post('/v1/access', { op: 'set-role', role: 'web', read: ['web/'], liftRestrictions: true }),
    post('/v1/access', { op: 'set-quota', prefix: 'web/', keys: 1, ifLimits: null }),
    post('/v1/access', { op: 'remove-quota', prefix: 'web/', ifLimits: { keys: 2 } }),
    post('/v1/access', { op: 'remove-quota', prefix: 'web/', ifLimits: { keys: 1 } }),
  ),
  ...via<Call>(
    typedClient,
    { call: 'access.setRole', with: ['reports', { allow: ['latency'], rules: ['%R~*:totals', '+@read'] }] },
    { call: 'access.setRole', with: ['own', { write: ['redis/0/own'] }] },
    { call: 'access.setUser', with: ['author', { password: 'author-password', roles: ['own'] }] },
    { call: 'access.setUser', with: ['exporter', { password: 'exporter-password', roles: ['exporter'] }] },
    { call: 'access.setUser', with: [root.user, { password: root.password, roles: ['admin'] }] },
  ),
  ...via(commands, run('role list --json', 'json'), runForJson('token add exporter', 'isDryRun')),
  ...via<Call>(typedClient, { call: 'access.enable', as: root }),
  ...via(redisResp2, ...redisCalls(users)),
  ...via(commands, {
    ...runForJson('user list', 'users[].name', 'users[].isOff'),
    environment: { KVRAFT_USER: root.user, KVRAFT_PASSWORD: root.password },
  }),
];

/** Roles with Redis's ACL rules or allowed commands, and the users of ACL SETUSER. */
export const aclRules: Interface<Step> = {
  name: 'acl-rules',
  users: 'clusters with ACL rules or allowed commands',
  requests: () => steps,
  open: openOwnCluster,
};
