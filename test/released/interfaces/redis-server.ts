import { mkdtempSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type * as Directives from '#dist/operations/redis-server/directives.js';
import type * as Translate from '#dist/operations/redis-server/translate.js';
import { moduleOf } from '../../support/built-module.ts';
import { Program } from '../../support/command.ts';
import { executableOf } from '../../support/processes.ts';
import { startRedisServer, type RedisServer } from '../stored/redis-volume.ts';
import { comparable, run, runForJson, type Call } from './commands.ts';
import { setOf, type Interface } from './interface.ts';
import { wordsOf } from './redis-commands.ts';
import { Versions } from './versions.ts';

/** The directives that `kvraft redis-server` accepts. A later release can translate one that is ignored today. */
export const redisDirectives: Interface<string> = {
  name: 'redis-directives',
  users: 'servers with a redis.conf',
  async requests({ build }) {
    const { namesOf, ROWS } = await moduleOf<typeof Directives>(
      build,
      'operations/redis-server/directives.js',
    );
    return ROWS.filter(({ action }) => action !== 'refused').flatMap(namesOf);
  },
  async open({ build }) {
    const { rowOf } = await moduleOf<typeof Translate>(build, 'operations/redis-server/translate.js');
    return {
      answer(name) {
        const { action = 'refused' } = rowOf(name) ?? {};
        return { accepted: action !== 'refused', ...(action === 'translated' && { translated: true }) };
      },
    };
  },
};

/** A step in Redis's directory. `files` lists that directory, and `stop` returns the server's exit code. */
type Request =
  | { readonly write: string; readonly text: string }
  | { readonly start: readonly string[] }
  | { readonly redis: string }
  | Call
  | 'files'
  | 'stop';

const CONFIGURATION = `requirepass secret
user mailer on >mailer-password ~mail:* +@all -flushall
rename-command KEYS ""
maxmemory 10mb
maxmemory-policy allkeys-lru
timeout 3600
dbfilename data.rdb
save 900 1
`;

/** The directives of a later start. */
const LATER_CONFIGURATION = `aclfile users.acl
rename-command KEYS names
databases 32
client-output-buffer-limit pubsub 8mb 2mb 30
tcp-keepalive 120
dbfilename data.rdb
save 900 1
logfile redis.log
pidfile redis.pid
`;

const redis = (commands: string): Request[] => commands.split('; ').map((command) => ({ redis: command }));

const requests: readonly Request[] = [
  run('redis-server --replicaof a.example', 'code'),
  run('redis-server --unknown yes', 'code'),
  { write: 'redis.conf', text: CONFIGURATION },
  { start: ['redis.conf', '--maxmemory', '20mb'] },
  ...redis('GET a; AUTH secret; SET a saved; KEYS *; CONFIG GET maxmemory; CONFIG GET timeout; SAVE'),
  ...redis('SET a written-back; AUTH mailer mailer-password; SET mail:1 a; GET a'),
  run('get a --db 0'),
  runForJson('auth status', 'on', 'user'),
  'files',
  'stop',
  run('redis-server redis.conf --write-back --rdb-version 9', 'code'),
  { start: ['--dbfilename', 'data.rdb'] },
  ...redis('GET a; CONFIG GET maxmemory'),
  run('load data.rdb --map-db 0:3', 'code'),
  ...redis('SELECT 3; GET a'),
  'stop',
  { write: 'users.acl', text: 'user default on >old >new ~* &* +@all\nuser guest on nopass +ping\n' },
  { write: 'redis.conf', text: LATER_CONFIGURATION },
  { start: ['redis.conf'] },
  ...redis('AUTH guest any; GET a; AUTH old; AUTH new; SELECT 31; SELECT 32; SET a saved; KEYS *; names *'),
  ...redis(
    'CONFIG GET dbfilename; CONFIG GET save; CONFIG GET tcp-keepalive; CONFIG GET redisSubscriberBytesMax',
  ),
  ...redis(
    'ACL SETUSER kept on; ACL SAVE; ACL SETUSER lost on; ACL LOAD; ACL DELUSER lost; ACL DELUSER kept',
  ),
  ...redis('BGSAVE CANCEL; CONFIG SET acl-pubsub-default allchannels'),
  'files',
  'stop',
];

/** `kvraft redis-server` with a configuration file, its write-back, and the commands that find it in their directory. */
export const redisServer: Interface<Request> = {
  name: 'redis-server',
  users: 'services that run kvraft redis-server',
  requests: () => requests,
  open({ build, cluster }) {
    const cwd = mkdtempSync(join(cluster.folder, 'redis-'));
    const versions = new Versions();
    let server: RedisServer | undefined;
    const running = (): RedisServer => {
      if (server === undefined) throw new Error('the server has not started');
      return server;
    };
    return {
      async answer(request) {
        if (request === 'files') return setOf(readdirSync(cwd));
        if (request === 'stop') return running().stop();
        if ('redis' in request) return running().redis.ask(...wordsOf(request.redis));
        if ('arguments' in request) {
          const command = new Program(executableOf(build), request.arguments, { cwd });
          return comparable(request, await command.ended(), versions);
        }
        if ('write' in request) writeFileSync(join(cwd, request.write), request.text);
        else server = await startRedisServer(build, cwd, request.start);
        return null;
      },
      close: async () => void (await server?.stop()),
    };
  },
};
