import { startRedis } from '../../fuzz/redis-differential/server-process.ts';
import { freePorts } from '../../support/ports.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { commands, interrupt, run, runForJson } from './commands.ts';
import type { Interface } from './interface.ts';
import { redisCalls, wordsOf } from './redis-commands.ts';
import { RedisConnection, textOf } from './redis-connection.ts';
import { redisResp2 } from './redis.ts';
import { openOwnCluster, via, type Step } from './steps.ts';

/** The name of the steps that send a command to the real Redis. In other steps, `$redis` stands for its URL. */
const REAL_REDIS = 'real-redis';
const READ_CHECKPOINT = 'GET kvraft:export';

const real = (...lines: readonly string[]): Step[] => lines.map((request) => ({ via: REAL_REDIS, request }));
const redis = (lines: string): Step[] => via(redisResp2, ...redisCalls(lines));

const steps: readonly Step[] = [
  ...real('SET a a', 'RPUSH jobs a b'),
  ...via(commands, run('import redis $redis --check', 'code'), run('import redis $redis', 'code')),
  ...via(
    commands,
    run('import redis $redis --map-db 0:5', 'code'),
    run('get a --db 5'),
    run('delete --all --db 5', 'code'),
  ),
  ...redis('LRANGE jobs 0 -1; SET extra a'),
  ...via(
    commands,
    run('import redis $redis --follow --existing replace --delete-others --start-over', undefined, {
      background: 'start',
      until: 'ready to switch',
    }),
    runForJson('status', 'problems[].code'),
  ),
  ...redis('SET a b; EXISTS extra'),
  ...real('SET a followed'),
  ...via(commands, interrupt),
  ...redis('GET a; SET a exported'),
  ...via(
    commands,
    run('export redis $redis', 'code'),
    run('export redis $redis --follow --overwrite', undefined, {
      background: 'start',
      until: 'safe to switch',
    }),
  ),
  ...real(READ_CHECKPOINT),
  ...via(commands, interrupt),
  ...real('GET a'),
];

/** The exit codes of imports from Redis and exports to it, and the messages and the key that say when to switch. */
export const redisMigration: Interface<Step> = {
  name: 'redis-migration',
  users: 'scripts that migrate from and to Redis',
  whyUnavailable: () => whyWithout('redis-server'),
  problems: ['import-active'],
  requests: () => steps,
  async open(subject) {
    const cluster = await openOwnCluster(subject);
    const server = await startRedis(programFile('redis-server'), freePorts, [
      '--repl-diskless-sync-delay',
      '0',
    ]);
    (await server.connect()).destroy();
    const connection = new RedisConnection(server.port);
    return {
      async answer(step) {
        if (step.via !== REAL_REDIS) {
          const filled = JSON.stringify(step).replace('$redis', `redis://127.0.0.1:${server.port}`);
          return cluster.answer(JSON.parse(filled) as Step);
        }
        const reply = await connection.ask(...wordsOf(step.request as string));
        if (step.request !== READ_CHECKPOINT) return reply;
        const { state, time } = JSON.parse(textOf(reply)) as Record<string, unknown>;
        return { state, time: typeof time };
      },
      async close() {
        connection[Symbol.dispose]();
        await Promise.all([cluster.close?.(), server.close()]);
      },
    };
  },
};
