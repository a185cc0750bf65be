import type * as Problems from '#dist/server/problems/problems.js';
import { moduleOf } from '../../support/built-module.ts';
import { commands, run, runForJson } from './commands.ts';
import { call, etcdGateway } from './etcd.ts';
import { http, post, type Asked } from './http.ts';
import type { Interface } from './interface.ts';
import { log } from './log.ts';
import { redisCalls } from './redis-commands.ts';
import { redisResp2 } from './redis.ts';
import { openOwnCluster, via, type Step } from './steps.ts';
import { typedClient } from './typed-client.ts';

const codesOf = async (build: string): Promise<string[]> =>
  Object.keys((await moduleOf<typeof Problems>(build, 'server/problems/problems.js')).RULES);

/** The codes of the problems that `kvraft status` can report. */
export const problemCodes: Interface<string> = {
  name: 'problem-codes',
  users: 'scripts and alerts that look for a problem',
  requests: ({ build }) => codesOf(build),
  async open({ build }) {
    const codes = await codesOf(build);
    return { answer: (code) => codes.includes(code) };
  },
};

const PROBLEMS = ['problems[].code', 'problems[].severity'];

const alarm = (action: string): Step[] =>
  via(etcdGateway, call('maintenance/alarm', { action, memberID: 1, alarm: 'NOSPACE' }));

/** The script is listed as slow, because it runs until its work limit, and the last write exceeds the quota. */
const load = `
CLIENT SETNAME mailer; SET mail:1 a; RPUSH mail:queue a b; GET mail:1
EVAL 'while true do end' 1 mail:1; SET mail:2 a`;

const steps: readonly Step[] = [
  ...via(typedClient, { call: 'quotas.set', with: ['redis/', { keys: 2 }] }),
  ...via(redisResp2, ...redisCalls(load)),
  ...via<Asked>(
    http,
    ...['top?seconds=60&sort=time&limit=10', 'usage?database=0&prefix=m&depth=2', 'disks'].map(
      (path): Asked => ({ path: `/v1/cluster/${path}`, compare: 'fields' }),
    ),
    { ...post('/v1/cluster/compact', { keepMs: 600_000, isTrial: true }), compare: 'fields' },
  ),
  ...via(
    commands,
    runForJson('top --limit 20', 'keys[].key', 'commands[].command', 'refusals[].reason', 'refusals[].name'),
    runForJson('slow-requests --limit 20'),
    runForJson('du m --db 0', 'total.keys', 'largestKeys[].name', 'largestKeys[].type'),
    runForJson('status', ...PROBLEMS),
  ),
  ...via(log, 'refusal'),
  ...alarm('ACTIVATE'),
  ...via(commands, runForJson('status', ...PROBLEMS), run('put a a --json', 'json')),
  ...via(http, { method: 'PUT', path: '/v1/keys/a', body: 'a' }),
  ...via(redisResp2, ...redisCalls('SET mail:1 b')),
  ...alarm('DEACTIVATE'),
  ...via(
    commands,
    run('put a old'),
    run('put a new'),
    runForJson('compact --dry-run'),
    run('compact --json', 'json'),
    runForJson('compact --keep-history', 'historyError'),
    run('get a --at #1'),
    runForJson('compact --yes', 'historyError', 'servers[].isComplete'),
    run('get a --at #1', 'code'),
  ),
];

/** The diagnostic commands and routes. They have their own cluster, because they report all recent requests. */
export const diagnosis: Interface<Step> = {
  name: 'diagnosis',
  users: 'scripts and monitors that diagnose a cluster',
  problems: ['etcd-alarm', 'quota-nearly-used', 'requests-refused'],
  requests: () => steps,
  open: openOwnCluster,
};
