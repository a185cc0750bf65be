import { commands, run, runForJson } from './commands.ts';
import { http, post, type Asked } from './http.ts';
import type { Interface } from './interface.ts';
import { redisCalls } from './redis-commands.ts';
import { redisResp2 } from './redis.ts';
import { openOwnCluster, via, type Step } from './steps.ts';
import { typedClient, type Call } from './typed-client.ts';

const redis = (lines: string): Step[] => via(redisResp2, ...redisCalls(lines));

const steps: readonly Step[] = [
  ...via(commands, run('quota set cache: --db 0 --keys 1 --evict volatile-ttl', 'code')),
  // The policy covers only one of the keys, so the choice is certain.
  ...redis(`
CONFIG SET notify-keyspace-events Ee; events> SUBSCRIBE __keyevent@0__:evicted
SET cache:expiring a EX 300; MSET cache:lasting a other a; events>; EXISTS cache:expiring; SET cache:refused a`),
  ...via(
    commands,
    run('quota list --json', 'json'),
    run('quota list --db 0 --json', 'json'),
    run('put cache:lasting b --db 0'),
    run('get cache:lasting --db 0 --json'),
    run('range --prefix cache: --db 0'),
    runForJson('ls --db 0'),
    run('export --prefix cache: --db 0 --quiet'),
    run('load input --db 2', 'code', { input: '{"key":"loaded","value":"a"}\n' }),
    run('delete --all --db 0', 'code'),
    run('range --keys-only'),
  ),
  ...via<Call>(
    typedClient,
    { call: 'quotas.set', with: ['pages/', { bytes: 1_000, evict: 'allkeys-lfu' }] },
    { call: 'quotas.set', with: ['pages/', { bytes: 1_000, evict: 'unknown' }] },
    { call: 'quotas.list' },
  ),
  ...via<Asked>(
    http,
    post('/v1/access', { op: 'set-quota', prefix: 'pages/', keys: 5, evict: 'allkeys-random' }),
    { path: '/v1/access', compare: 'fields' },
    { path: '/metrics', until: 'kvraft_problem{' },
  ),
  ...redis(`
CONFIG SET maxmemory 1mb maxmemory-policy allkeys-lru; CONFIG GET maxmemory maxmemory-policy # map
CONFIG SET maxmemory-policy unknown; INFO memory stats # names`),
];

/** Quotas that evict keys, and the commands that take Redis keys under their own names. */
export const caches: Interface<Step> = {
  name: 'caches',
  users: 'caches, and scripts that work with Redis keys',
  requests: () => steps,
  open: openOwnCluster,
};
