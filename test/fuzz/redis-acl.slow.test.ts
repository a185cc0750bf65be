/** The users of `kvraft redis-server` are those of Valkey: with random rules, and across restarts. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import * as fc from 'fast-check';
import { sha256Of } from '#dist/common/password-hash.js';
import { commandIn } from '../support/command.ts';
import { whyWithout } from '../support/programs.ts';
import { PATIENCE_MS, RedisService } from '../support/redis-service.ts';
import { RawRedis } from '../support/server/protocols/redis/redis.ts';

const skip = whyWithout('valkey-server');

const RULES =
  `~* ~a* ~?1 ~[ab]2 ~*2 ~b1 %R~* %R~a* %R~b? %W~* %W~b* %W~?1 %RW~a1 resetkeys &* &a* &?1 resetchannels
  +@all +@all +@all -@all +@read +@write -@write -@dangerous +@string -@list +@pubsub -@fast +@scripting +@keyspace
  +get -set -config +config|get -client|list +select|0 +nothing %X~a`.split(/\s+/);

/** Each `K` becomes a key or a channel. */
const COMMANDS =
  `get K; set K v; set K v get; mget K K; mset K v K v; del K K; exists K; strlen K; append K v; getdel K;
  rename K K; copy K K; lpush K v; lpop K; lmove K K left left; sunionstore K K K; zunionstore K 1 K; sort K; sort K store K;
  expire K 1000; type K; bitfield K get u8 0; bitfield K set u8 0 1; bitop and K K; xread streams K 0; object refcount K;
  eval return(1) 1 K; eval_ro return(1) 1 K; eval return(redis.call('get','K')) 0; publish K v; spublish K v; dbsize; flushdb;
  select 0; select 1; config get port; client list; pubsub numsub K; slowlog len; acl whoami; acl users; watch K`.split(
    /;\s+/,
  );

const kindOf = (reply: string): string =>
  /no permissions to (run|access \S* ?.*?(key|channel))|no permissions to access the .*(key|channel)/i.test(
    reply,
  )
    ? /to run/.test(reply)
      ? 'command'
      : 'key or channel'
    : reply.startsWith('-NOPERM')
      ? reply
      : 'allowed';

async function start(t: TestContext, program: 'kvraft' | 'valkey-server') {
  const service = await RedisService.create(t);
  await service.start(program);
  const [admin, user] = [new RawRedis(service.port), new RawRedis(service.port)];
  await admin.expect(['ACL SETUSER u on nopass', '+OK']);
  await user.expect(['AUTH u any', '+OK']);
  return { admin, user };
}

test('random rules grant the same commands as in Valkey', { skip }, async (t) => {
  const [ours, theirs] = [await start(t, 'kvraft'), await start(t, 'valkey-server')];
  const keys = fc.array(fc.constantFrom('a1', 'a2', 'b1', 'b2', 'c'), { minLength: 3, maxLength: 3 });
  const command = fc
    .tuple(fc.constantFrom(...COMMANDS), keys)
    .map(([text, names]) => names.reduce((filled, name) => filled.replace('K', name), text));
  const cases = fc.tuple(
    fc.array(fc.constantFrom(...RULES), { minLength: 2, maxLength: 7 }),
    fc.array(command, { minLength: 12, maxLength: 12 }),
  );
  const differences: string[] = [];
  for (const [rules, commands] of await fc.sample(cases, { seed: 1, numRuns: 300 })) {
    const compare = async (side: 'admin' | 'user', text: string, of: (reply: string) => string) => {
      const [own, real] = await Promise.all([ours[side].call(text), theirs[side].call(text)]);
      if (of(own) !== of(real)) differences.push(`${rules.join(' ')}: ${text}: ${own}, but ${real}`);
    };
    await compare('admin', `ACL SETUSER u reset on nopass ${rules.join(' ')}`, String);
    for (const text of commands) {
      await compare('admin', `ACL DRYRUN u ${text}`, String);
      await compare('user', text, kindOf);
    }
  }
  assert.deepEqual(differences.slice(0, 12), []);
});

for (const program of ['valkey-server', 'redis-server-8'] as const)
  test(
    `ACL SETUSER accepts the name of every command and category of ${program}`,
    { skip: whyWithout(program) },
    async (t) => {
      const service = await RedisService.create(t);
      await service.start(program);
      const { admin } = await start(t, 'kvraft');
      const categories = ((await service.ask('ACL CAT')) as string[]).map((name) => `@${name}`);
      const refused: string[] = [];
      for (const name of [...((await service.ask('COMMAND LIST')) as string[]), ...categories])
        if ((await admin.call(`ACL SETUSER u reset -${name}`)) !== '+OK') refused.push(name);
      assert.deepEqual(refused.sort(), []);
    },
  );

test('a start reports a misspelled grant until it is corrected, and ACL LOAD refuses it', async (t) => {
  const service = await RedisService.create(t);
  const file = join(service.directory, 'users.acl');
  writeFileSync(file, 'user app on >pw ~* +gett +debug +json.get\n');
  await service.start('kvraft', '--aclfile', file);
  assert.match((await service.kvraft('status')).stdout, /remove \+gett \(\S*users\.acl:1\)$/m);
  assert.match(String(await service.ask('ACL LOAD')), /^ERR .*users\.acl:1: .*\+gett: Unknown command/);
  writeFileSync(file, 'user app on >pw ~* +get +debug +json.get\n');
  assert.equal(await service.ask('ACL LOAD'), 'OK');
  assert.equal(await service.ask('AUTH app pw; GET a'), null);
  assert.doesNotMatch((await service.kvraft('status')).stdout, /gett/);
});

test('a temporary administrator brings back the only one, whose deletion was saved', async (t) => {
  const service = await RedisService.create(t);
  const file = join(service.directory, 'users.acl');
  const lines = 'user default off\nuser ada on >pw ~* &* +@all\n';
  writeFileSync(file, lines);
  await service.start('kvraft', '--aclfile', file);
  assert.equal(await service.ask('AUTH ada pw; ACL DELUSER ada'), 1);
  const adding = commandIn(
    { cwd: service.directory, input: 'secret\n' },
    'user',
    'add',
    'rescue',
    '--role',
    'admin',
  );
  await adding.ended(PATIENCE_MS);
  assert.equal(await service.ask('AUTH rescue secret; ACL SAVE'), 'OK');
  writeFileSync(file, lines);
  assert.equal(await service.ask('AUTH rescue secret; ACL LOAD'), 'OK');
  await service.kvraft('user', 'remove', 'rescue');
  assert.match(String(await service.ask('AUTH rescue secret')), /^WRONGPASS/);
  assert.equal(await service.ask('AUTH ada pw; ACL SETUSER app on'), 'OK');
});

test("a restart applies the ACL file, here one of Valkey's Helm chart, and names discarded changes", async (t) => {
  const service = await RedisService.create(t);
  const file = join(service.directory, 'users.acl');
  const lines = `user default on #${sha256Of('pw')} ~* &* +@all\nuser replica on #${sha256Of('r')} +psync +replconf +ping\n`;
  writeFileSync(file, lines, { mode: 0o600 });
  const flags = ['--protected-mode', 'no', '--loglevel', 'notice', '--aclfile', file];
  const login = async (words: string, reply: string | RegExp = '+OK'): Promise<RawRedis> => {
    const connection = new RawRedis(service.port);
    await connection.expect([`AUTH ${words}`, reply]);
    return connection;
  };
  let server = await service.start('kvraft', ...flags);
  const restart = async (): Promise<void> => {
    await server.stop();
    server = await service.start('kvraft', ...flags);
  };
  const admin = await login('pw');
  await admin.expect(
    ['CONFIG GET aclfile', /users\.acl/],
    ['ACL SETUSER saved on >s ~*:a +get', '+OK'],
    ['ACL SAVE', '+OK'],
    ['ACL SETUSER unsaved on >u', '+OK'],
    ['ACL DELUSER replica', ':1'],
    ['CONFIG SET requirepass other', '+OK'],
    ['CONFIG GET requirepass', /other/],
  );
  await login('pw', /^-WRONGPASS/);
  await restart();
  assert.match(server.log, /user replica was deleted at run time, and exists again/);
  assert.match(
    server.log,
    /user unsaved was created or changed at run time.*repeat it, and then run ACL SAVE/,
  );
  await login('unsaved u', /^-WRONGPASS/);
  await (await login('saved s')).expect(['GET b', /^-NOPERM/]);
  writeFileSync(file, `${lines}user bad +nothing=\nnonsense\n`);
  await (await login('pw')).expect(['ACL LOAD', /^-ERR/], ['ACL USERS', /saved/]);
  writeFileSync(file, lines);
  await (await login('pw')).expect(['ACL LOAD', '+OK']);
  await restart();
  await login('saved s', /^-WRONGPASS/);
  assert.doesNotMatch(server.log, /at run time/);
});
