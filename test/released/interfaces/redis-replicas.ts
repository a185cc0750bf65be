import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Program } from '../../support/command.ts';
import { executableOf } from '../../support/processes.ts';
import { startRedisServer, STEADY_VARIABLES, untilReply, type RedisServer } from '../stored/redis-volume.ts';
import { comparable, run, runForJson, type Call } from './commands.ts';
import { fieldsOf, type Interface } from './interface.ts';
import { redisCalls, wordsOf, type RedisCall } from './redis-commands.ts';
import { textOf } from './redis-connection.ts';
import { comparisons } from './redis.ts';
import { Versions } from './versions.ts';

/** `on` names a process, which has a directory of its own. `$primary` stands for the port of the process with that name. */
type Request = { readonly on: string } & (
  | { readonly configuration: string; readonly flags?: readonly string[] }
  /** The command is repeated until its reply matches `until`. */
  | (RedisCall & { readonly until?: string })
  | Call
);

const PASSWORD = 'secret';
const WRITABLE = ['--replica-read-only', 'no'];

const SERVER = `requirepass ${PASSWORD}
user replicator on >replicator-password +psync +replconf +ping
`;

const REPLICA = `${SERVER}replicaof 127.0.0.1 $primary
replica-announce-ip 127.0.0.1
replica-priority 50
`;

/** With the lines that a Sentinel adds when it rewrites its file. */
const SENTINEL = `requirepass ${PASSWORD}
sentinel monitor shop 127.0.0.1 $primary 2
sentinel auth-user shop default
sentinel auth-pass shop ${PASSWORD}
sentinel down-after-milliseconds shop 60000
sentinel failover-timeout shop 60000
sentinel parallel-syncs shop 1
sentinel resolve-hostnames yes
sentinel announce-hostnames no
sentinel announce-ip 127.0.0.1
sentinel deny-scripts-reconfig yes
sentinel myid ${'a'.repeat(40)}
sentinel config-epoch shop 1
sentinel leader-epoch shop 1
sentinel current-epoch 1
sentinel known-replica shop 127.0.0.1 $first
`;

const redis = (lines: string, until?: string): Request[] =>
  redisCalls(lines).map((call) => ({ on: 'primary', ...call, ...(until !== undefined && { until }) }));

const requests: readonly Request[] = [
  { on: 'primary', configuration: SERVER },
  ...redis('SET a primary'),
  { on: 'first', configuration: `${REPLICA}masterauth ${PASSWORD}\n`, flags: WRITABLE },
  {
    on: 'second',
    configuration: `${REPLICA}masteruser replicator\nmasterauth replicator-password\n`,
  },
  ...redis('first> GET a; second> GET a', 'primary'),
  ...redis('first> INFO replication # names; second> INFO replication # names', 'slave_priority:50'),
  ...redis('INFO replication # names', 'connected_slaves:2'),
  ...redis(
    'first> SET a replica; GET a; first> ROLE # format; ROLE # format; first> REPLICAOF 127.0.0.1 $primary',
  ),
  ...redis(
    'REPLCONF kvraft {"ask":"describe"}; REPLCONF kvraft {"ask":"unknown"}; REPLCONF kvraft {"ask":"keys"}',
  ),
  ...redis('SLAVEOF kvraft:witness {"id":"a","clusterId":"","grant":null}'),
  ...redis(
    'second> SET a refused; second> WAIT 1 1; CLIENT PAUSE 60000 WRITE; CLIENT UNPAUSE; FAILOVER ABORT',
  ),
  { on: 'first', ...run('get a --db 0') },
  {
    on: '.',
    ...run('get a --db 0 --servers 127.0.0.1:$second', undefined, {
      environment: { KVRAFT_PASSWORD: PASSWORD },
    }),
  },
  { on: 'sentinel', configuration: SENTINEL, flags: ['--sentinel'] },
  ...redis('sentinel> INFO sentinel # names', 'status=ok.*slaves=2'),
  ...redis(`
sentinel> ROLE; sentinel> SENTINEL MYID; sentinel> SENTINEL GET-MASTER-ADDR-BY-NAME shop # format; sentinel> GET a
sentinel> SENTINEL MASTER shop # fields; sentinel> SENTINEL REPLICAS shop # fields; sentinel> SENTINEL SENTINELS shop
sentinel> SENTINEL CKQUORUM shop # types; sentinel> SENTINEL SET shop quorum 1; FAILOVER TO 127.0.0.1 $first`),
  ...redis('sentinel> SENTINEL GET-MASTER-ADDR-BY-NAME shop # format', '$first'),
  ...redis('sentinel> SENTINEL FAILOVER shop'),
  { on: 'second', ...run('redis-server --write-back', 'code') },
  { on: 'second', ...run('settle --dry-run', 'code') },
  { on: 'second', ...run('detach', 'code') },
  { on: 'second', ...runForJson('detach --dry-run', 'isDryRun') },
  { on: 'second', ...runForJson('detach --yes', 'isDryRun') },
  ...redis('second> SET b detached', 'OK'),
  ...redis('second> GET a; GET b'),
];

/** A `kvraft redis-server` with two replicas and a Sentinel, and what the servers say to each other at their Redis ports. */
export const redisReplicas: Interface<Request> = {
  name: 'redis-replicas',
  users: 'services that run kvraft redis-server with replicas or Sentinels',
  requests: () => requests,
  open({ build, cluster }) {
    const parent = mkdtempSync(join(cluster.folder, 'replicas-'));
    const env = { ...STEADY_VARIABLES, KVRAFT_REPLICA_USERS: 'replicator' };
    const servers = new Map<string, RedisServer>();
    const portOf = (name: string): number =>
      servers.get(name)?.port ?? assert.fail(`${name} has not started`);
    const filled = (text: string): string =>
      text.replaceAll(/\$(\w+)/g, (_, name: string) => `${portOf(name)}`);
    return {
      async answer(request) {
        const cwd = join(parent, request.on);
        if ('arguments' in request) {
          const command = new Program(executableOf(build), request.arguments.map(filled), {
            cwd,
            env: request.environment ?? {},
          });
          return comparable(request, await command.ended(), new Versions());
        }
        if ('configuration' in request) {
          mkdirSync(cwd);
          writeFileSync(join(cwd, 'redis.conf'), filled(request.configuration));
          servers.set(
            request.on,
            await startRedisServer(build, cwd, ['redis.conf', ...(request.flags ?? [])], env),
          );
          return null;
        }
        const { on, command, compare, until = '' } = request;
        const commands = [['AUTH', PASSWORD], wordsOf(filled(command))];
        const reply = await untilReply(portOf(on), commands, new RegExp(filled(until)));
        if (typeof reply === 'string' && reply.startsWith('${')) return fieldsOf(JSON.parse(textOf(reply)));
        return compare === undefined || compare === 'later' ? reply : comparisons[compare](reply);
      },
      close: async () => void (await Promise.all(Array.from(servers.values(), (server) => server.stop()))),
    };
  },
};
