import { commands, run, runForJson } from './commands.ts';
import { http, post, type Asked } from './http.ts';
import type { Interface } from './interface.ts';
import { redisCalls } from './redis-commands.ts';
import { redisResp2 } from './redis.ts';
import { openOwnCluster, via, type Step } from './steps.ts';
import { typedClient, type Call } from './typed-client.ts';

const COUNTS = ['dryRun', 'location', 'restored', 'missing'];

const redis = (lines: string): Step[] => via(redisResp2, ...redisCalls(lines));

const steps: readonly Step[] = [
  ...via(
    commands,
    runForJson('settings set redisDatabases 101', 'isDryRun'),
    run('settings get redisDatabases'),
  ),
  ...redis('CONFIG GET databases; SELECT 101; SELECT 100; MSET a 1 b 2; HSETEX h EX 1000000 FIELDS 1 a 1'),
  ...via(commands, run('settings reset redisDatabases', 'code'), run('get a --db 100')),
  ...redis('FLUSHDB; SET a newer'),
  ...via(
    commands,
    runForJson('status', 'servers[].redisDatabases', 'servers[].redisFlushes[].keys'),
    runForJson('undo --flush --dry-run', ...COUNTS),
    runForJson('undo --flush --db 100 --into-db 99', ...COUNTS),
    runForJson('undo --flush --keep-newer --allow-mixing', ...COUNTS),
  ),
  ...redis('MGET a b; HPERSIST h FIELDS 1 a; SELECT 99; MGET a b'),
  ...via(
    commands,
    runForJson('quota add secrets/ --no-history', 'isDryRun'),
    run('put secrets/a old'),
    run('put secrets/a new'),
    run('get secrets/a --at #1 --json', 'json'),
    run('history secrets/a --json', 'json'),
    run('quota list --json', 'json'),
    run('quota set secrets/ --keys 5 --history', 'code'),
    run('get secrets/a --at #1'),
  ),
  ...via<Asked>(http, post('/v1/access', { op: 'set-quota', prefix: 'secrets/', history: false })),
  ...via<Call>(
    typedClient,
    { call: 'quotas.set', with: ['tokens/', { history: false }] },
    { call: 'quotas.list' },
  ),
  ...redis(`
CONFIG SET client-output-buffer-limit 'pubsub 8mb 2mb 30'
CONFIG GET redisSubscriberBytesMax redisSubscriberSoftBytesMax redisSubscriberSoftMsMax # map`),
];

/** More than 16 databases, the undo of a flush, quotas without history, and the limits of subscribers. */
export const databases: Interface<Step> = {
  name: 'databases',
  users: 'scripts that manage Redis databases and their history',
  requests: () => steps,
  open: openOwnCluster,
};
