/** Actions that try every command, directive and field, by the tables of Valkey and of kvraft. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Prng } from '#dist/base/prng.js';
import { sentinelDirectives, SETTABLE } from '#dist/operations/redis-sentinel/config.js';
import { sentinelCommands } from '#dist/operations/redis-sentinel/sentinel-commands.js';
import { namesOf, REPLICATION_ROWS } from '#dist/operations/redis-server/directives.js';
import { failoverCommands } from '#dist/server/protocols/redis/commands/failover.js';
import { RedisConnection } from '../../../released/interfaces/redis-connection.ts';
import { until } from '../../../support/processes.ts';
import { PATIENCE_MS } from '../../../support/redis-service.ts';
import { differences as ofSingleServer } from '../differences.ts';
import type { Command } from '../side.ts';
import { changed, commandsOf, outcomeOf } from '../surveys.ts';
import type { Action } from './actions.ts';
import {
  DOWN_AFTER_MS,
  exercised,
  fieldsIn,
  HOST,
  wordsIn,
  type Deployment,
  type Fields,
  type Instance,
} from './deployment.ts';
import { successOf, type Operator } from './operator.ts';
import { hasOwnUsers, MASTER_NAME, replicaUserOf, type Directives } from './plan.ts';
import { requestFailover } from './sentinel-actions.ts';

const REPLICATION_DIRECTIVES = REPLICATION_ROWS.flatMap(namesOf);

/** The directives and commands of kvraft for replication and Sentinels that no action has used. */
export const unexercised = (): string[] =>
  [
    ...REPLICATION_DIRECTIVES.map((name) => `directive ${name}`),
    ...sentinelDirectives().map((name) => `directive sentinel ${name}`),
    ...failoverCommands.map(({ name }) => `command ${name}`),
    ...Object.keys(sentinelCommands).map((name) => `command ${name}`),
  ].filter((name) => !exercised.has(name));

async function commandsAt({ side }: Instance, triedElsewhere: string): Promise<Map<string, string[]>> {
  using valkey = new RedisConnection(side.port);
  if (typeof side.login === 'string') await valkey.ask(...side.login.split(' '));
  const commands = await commandsOf(valkey);
  for (const name of triedElsewhere.split(' ')) assert.ok(commands.delete(name), name);
  return commands;
}

/** Sends every command to a read-only replica, and checks that none changes the master's data. */
async function surveyReplica(operator: Operator): Promise<void> {
  const { pair } = operator;
  const commands = await commandsAt(pair.valkey.get('B'), 'shutdown sync replicaof slaveof acl|setuser');
  // These differ on every server: kvraft has no Redis Cluster, and does not record when a key is read.
  for (const name of ['cluster|flushslot', 'object|idletime']) commands.delete(name);
  assert.ok(commands.size > 300);
  const dataOf = async (deployment: Deployment): Promise<string> =>
    (await deployment.get('A').side.askAll('DBSIZE', 'DUMP key', 'PEXPIRETIME key', 'FUNCTION LIST')).join();
  await operator.send('set', 'A', 'SET key 1');
  await operator.settle();
  const data = await pair.both(dataOf);
  for (const [name, args] of commands) {
    if (ofSingleServer.has('missing command', name) || ofSingleServer.has('reply', name)) continue;
    const [valkey, kvraft] = await pair.both(async (deployment) => {
      const replica = deployment.get('B');
      const reply = await deployment.ask(replica, [...name.split('|'), ...args]);
      if (/save|aof/.test(name)) await replica.side.settle();
      const [at, now] = [Number(deployment === pair.kvraft), await dataOf(deployment)];
      const reach = successOf(reply) + (now === data[at] ? '' : ' at A');
      data[at] = now;
      return { reach, reply: outcomeOf(reply) };
    });
    const kind = valkey.reach === kvraft.reach ? 'reply' : 'reach';
    operator.record(kind, 'replica', [{ [name]: valkey[kind] }, { [name]: kvraft[kind] }]);
  }
  await operator.send('delete', 'A', 'DEL key');
}

/** None of these changes a role. */
const STEERING = [
  'A REPLICAOF NO ONE',
  'B REPLICAOF <A>',
  `B REPLICAOF ${HOST} port`,
  `B SLAVEOF ${HOST} 65536`,
  'B SLAVEOF NO',
  'B FAILOVER',
  'A FAILOVER ABORT',
  'A FAILOVER TO <A>',
  'A FAILOVER FORCE',
  'A FAILOVER TIMEOUT 0',
  'A FAILOVER TO',
  'A CLIENT PAUSE -1',
  'A CLIENT PAUSE 1 READ',
  'A REPLCONF listening-port 1',
  'A CONFIG SET min-replicas-to-write 0',
];

async function surveySteering(operator: Operator): Promise<void> {
  for (const line of STEERING) await operator.send(line.replaceAll(' ', '-'), line[0]!, line.slice(2));
  const { pair, plan } = operator;
  await pair.compare('reply', 'wait', (deployment) =>
    deployment.ask(deployment.get('A'), 'SET waited 1', `WAIT ${plan.replicas} 0`),
  );
  await operator.send('setuser', 'A', 'ACL SETUSER app on >app ~* &* +@all -@dangerous');
  for (const command of [
    'REPLICAOF NO ONE',
    'SLAVEOF NO ONE',
    'FAILOVER',
    'CLIENT PAUSE 1',
    'CLIENT UNPAUSE',
    'CONFIG REWRITE',
    'ROLE',
    'SYNC',
  ])
    await operator.send(`unprivileged-${command.replaceAll(' ', '-')}`, 'A', 'AUTH app app', command);
  await operator.send('deluser', 'A', 'ACL DELUSER app');
}

/** Compares at which servers a command that changes no key has an effect. */
async function surveyReach(operator: Operator, prng: Prng): Promise<void> {
  const { pair } = operator;
  for (const name of 'AB') {
    const word = `word${prng.uint32()}`;
    const reach = (step: string, command: Command, probe: Command, reply: RegExp): Promise<void> =>
      operator.compareReach(step, name, [command], probe, reply);
    await reach('acl-setuser', `ACL SETUSER ${word}`, 'ACL USERS', new RegExp(word));
    await operator.send('deluser', name, `ACL DELUSER ${word}`);
    await reach('config-set-timeout', 'CONFIG SET timeout 1000', 'CONFIG GET timeout', / 1000$/);
    await operator.send('timeout', name, 'CONFIG SET timeout 0');
    await reach(
      'config-set-masteruser',
      `CONFIG SET masteruser ${word}`,
      'CONFIG GET masteruser',
      new RegExp(word),
    );
    await operator.send('masteruser', name, `CONFIG SET masteruser ${replicaUserOf(operator.plan)}`);
    const script = `return '${word}'`;
    await reach('script-load', ['SCRIPT', 'LOAD', script], `SCRIPT EXISTS ${hash('sha1', script)}`, /:1$/);
    const library = `#!lua name=${word}\nredis.register_function('${word}', function() end)`;
    await reach('function-load', ['FUNCTION', 'LOAD', library], 'FUNCTION LIST', new RegExp(word));
    const published = await pair.both(async (deployment) => {
      using stack = new DisposableStack();
      const subscribers = await Promise.all(
        deployment.servers.map(async ({ side }) => stack.use(await side.connect())),
      );
      for (const subscriber of subscribers) await subscriber.call('SUBSCRIBE news');
      // The master's message reaches all subscribers, after the other one if that does too.
      const reply = await deployment.ask(deployment.get(name), `PUBLISH news ${word}`);
      await deployment.ask(deployment.get('A'), 'PUBLISH news last');
      const messages = await Promise.all(subscribers.map((subscriber) => subscriber.next()));
      const receivers = operator.existing('ABC').filter((_, at) => messages[at]!.includes(word));
      return { [name]: `${successOf(reply)} at ${receivers.join(' ')}` };
    });
    operator.record('reach', 'publish', published);
    const killed = await pair.both(async (deployment) => {
      using stack = new DisposableStack();
      const clients = await Promise.all(
        deployment.servers.map(async ({ side }) => stack.use(await side.connect())),
      );
      const reply = await deployment.ask(deployment.get(name), 'CLIENT KILL TYPE normal');
      const replies = await Promise.all(clients.map((client) => client.call('PING')));
      const victims = operator.existing('ABC').filter((_, at) => replies[at] !== '+PONG');
      return { [name]: `${successOf(reply)} at ${victims.join(' ')}` };
    });
    operator.record('reach', 'client-kill', killed);
  }
}

/** The values of the other fields depend on the time, the traffic or the port. */
const STABLE_FIELDS =
  /^(role.*reported|role|name|ip|flags|quorum|num-.*|.*-milliseconds|failover-timeout|parallel-syncs|connected_slaves|master.(host|link.status|sync_in_progress|failover_state)|slave.(priority|read_only)|replica.announced|sentinel_(masters|tilt))$/;

/** Compares the fields that Valkey has in a reply. */
async function compareFields(
  operator: Operator,
  step: string,
  read: (deployment: Deployment) => Promise<Fields>,
): Promise<void> {
  await operator.settle();
  const names = Object.keys(await read(operator.pair.valkey));
  assert.ok(names.length > 0, step);
  await operator.converge('field', step, async (deployment) => {
    const fields = await read(deployment);
    const valueOf = (name: string): string =>
      fields[name] === undefined
        ? 'absent'
        : STABLE_FIELDS.test(name)
          ? fields[name].replace(/:\d+$/, '')
          : 'present';
    return Object.fromEntries(names.map((name) => [name, valueOf(name)]));
  });
}

const compareInfo = (
  operator: Operator,
  step: string,
  name: string,
  section = 'replication',
): Promise<void> =>
  compareFields(operator, step, async (deployment) =>
    fieldsIn(await deployment.ask(deployment.get(name), `INFO ${section}`)),
  );

/** Starts a replica with another value for every directive, under each of its names. */
async function surveyDirectives(operator: Operator): Promise<void> {
  const { pair, plan } = operator;
  const all = wordsIn(await pair.valkey.ask(pair.valkey.get('B'), 'CONFIG GET repl-* replica-* dual-*'));
  const generated = all.flatMap((name, at) =>
    at % 2 === 0 && !/announce-|mptcp|dual-|sync-delay/.test(name)
      ? [[name, changed(name, all[at + 1]!)] as const]
      : [],
  );
  assert.ok(generated.length > 10);
  for (const spelling of [1 - plan.spelling, plan.spelling]) {
    await pair.both((deployment) => {
      const replica = deployment.get('B');
      deployment.spelling = spelling;
      replica.own = {
        ...Object.fromEntries(generated),
        ...{
          'replica-read-only': 'yes',
          masteruser: replicaUserOf(plan),
          'tls-client-key-file-pass': 'unused',
        },
        ...{ 'replica-announce-ip': HOST, 'replica-announce-port': replica.port },
        ...{ 'min-replicas-to-write': 1, 'min-replicas-max-lag': 60 },
      };
    });
    await operator.restart('B');
    await operator.checkRestored();
    await operator.converge('directive', 'replica', async (deployment) => {
      const values: Fields = {};
      for (const name of REPLICATION_DIRECTIVES.filter((each) => !each.startsWith('tls-client-'))) {
        const [, value = 'absent'] =
          /^\*2 \$\d+ \S+ \$\d+ (.*)$/.exec(
            await deployment.ask(deployment.get('B'), `CONFIG GET ${name}`),
          ) ?? [];
        values[name] = value.replace(/\d{5}$/, (port) => deployment.nameAt(port));
      }
      return values;
    });
  }
  await compareInfo(operator, 'configured-replica', 'B');
  operator.edit('B', { own: {} });
  await operator.restart('B');
}

/** The arguments of the commands of a Sentinel for which the generated ones are invalid, or would disturb it. */
const SENTINEL_ARGUMENTS: readonly (readonly [names: RegExp, args: string])[] = [
  [/\|is-.*-down-by-addr$/, '<A> 0 *'],
  [/\|(ckquorum|get-.*|info-cache|master|primary|replicas|sentinels|slaves)$/, MASTER_NAME],
  [/\|simulate-failure$/, 'help'],
  [/\|config$/, 'GET announce-ip'],
  [/^publish$/, 'news 1'],
];

async function surveySentinel(operator: Operator): Promise<void> {
  const { pair, plan } = operator;
  const steering = ['failover', 'monitor', 'remove', 'reset', 'set'].map((name) => `sentinel|${name}`);
  const commands = await commandsAt(pair.valkey.get('X'), `shutdown ${steering.join(' ')}`);
  const compare = async (subject: string, command: string): Promise<void> => {
    const outcomes = await pair.both(async (deployment) =>
      outcomeOf(await deployment.ask(deployment.get('X'), command)),
    );
    const kind = outcomes[1] === 'unknown' ? 'missing command' : 'reply';
    operator.record(kind, 'sentinel', [{ [subject]: outcomes[0] }, { [subject]: outcomes[1] }]);
  };
  for (const [name, generated] of commands) {
    const args = SENTINEL_ARGUMENTS.find(([names]) => names.test(name))?.[1];
    const words = name.split('|');
    await compare(name, [...words, ...(args === undefined ? generated : [args])].join(' '));
    if (args === MASTER_NAME) await compare(`${name}-unknown`, `${words.join(' ')} unknown`);
  }
  const options: Fields = {
    ...{
      'auth-pass': pair.valkey.get('A').password,
      'auth-user': hasOwnUsers(plan) ? 'sentinel' : 'default',
    },
    ...{ 'down-after-milliseconds': `${DOWN_AFTER_MS}`, 'failover-timeout': '10000', quorum: '2' },
    ...{ 'parallel-syncs': '2', 'rename-command': 'CONFIG CONFIG' },
  };
  for (const name of [...SETTABLE.keys(), 'notification-script', 'client-reconfig-script', 'unknown']) {
    await compare(`set-${name}`, `SENTINEL SET ${MASTER_NAME} ${name} ${options[name] ?? 0}`);
    exercised.add(`directive sentinel ${name}`);
  }
  await compare('set-invalid', `SENTINEL SET ${MASTER_NAME} quorum 0`);
  await compare('monitor-duplicate', `SENTINEL MONITOR ${MASTER_NAME} <A> 2`);
  for (const name of ['failover', 'remove', 'reset'])
    await compare(`${name}-unknown`, `SENTINEL ${name} unknown`);
  await compare('config-set', 'SENTINEL CONFIG SET resolve-hostnames yes');
  await compare('data', 'GET key');
  for (const subcommand of ['master', 'replicas', 'sentinels'])
    await compareFields(operator, `sentinel-${subcommand}`, async (deployment) => {
      const reply = await deployment.ask(deployment.get('X'), `SENTINEL ${subcommand} ${MASTER_NAME}`);
      // Valkey keeps what another Sentinel has said in the last failover, although the master is up.
      const current = reply.replaceAll('sentinel,master_down', 'sentinel');
      const words = wordsIn(current.replaceAll(/([012])\1{39}/g, 'id').replaceAll(`${HOST}:`, 'address:'));
      return Object.fromEntries(
        words.flatMap((word, at) => (at % 2 === 0 ? [[word, words[at + 1]!] as const] : [])),
      );
    });
  await compareInfo(operator, 'sentinel-info', 'X', 'sentinel');
}

/** Starts a Sentinel with every directive, and compares what its scripts get at a failover. */
async function surveySentinelDirectives(operator: Operator): Promise<void> {
  const { pair, plan } = operator;
  const sentinels = await pair.both((deployment) => {
    const sentinel = deployment.get('X');
    const scriptOf = (name: string): string => {
      const file = join(sentinel.side.home, name);
      rmSync(`${file}.log`, { force: true });
      writeFileSync(file, `#!/bin/sh\necho "$@" >>${file}.log\n`, { mode: 0o755 });
      return file;
    };
    const ofGroup: Directives = {
      ...{ 'known-replica': '<B>', 'known-slave': '<C>', 'known-sentinel': `<Y> ${'1'.repeat(40)}` },
      ...{ 'config-epoch': 0, 'leader-epoch': 0, 'parallel-syncs': 2, 'rename-command': 'CONFIG CONFIG' },
      ...{ 'master-reboot-down-after-period': 0, 'primary-reboot-down-after-period': 0 },
      ...{ 'notification-script': scriptOf('notify'), 'client-reconfig-script': scriptOf('reconfigure') },
      'auth-user': hasOwnUsers(plan) ? 'sentinel' : 'default',
    };
    const global: Directives = {
      ...{ 'announce-ip': HOST, 'announce-port': sentinel.port, 'announce-hostnames': 'yes' },
      ...{ 'resolve-hostnames': 'yes', 'deny-scripts-reconfig': 'yes', 'current-epoch': 0 },
      ...{ 'sentinel-user': 'default', 'sentinel-pass': 'sentinel' },
    };
    sentinel.own = Object.fromEntries([
      ...Object.entries(ofGroup).map(([name, value]) => [`sentinel ${name} ${MASTER_NAME}`, value] as const),
      ...Object.entries(global).map(([name, value]) => [`sentinel ${name}`, value] as const),
    ]);
    return sentinel;
  });
  operator.edit('X', { follows: 'A' });
  await operator.restart('X');
  await operator.checkRestored();
  await operator.converge('directive', 'sentinel', async (deployment) => {
    const values: Fields = {};
    for (const name of wordsIn(await pair.valkey.ask(sentinels[0], 'SENTINEL CONFIG GET *')).filter(
      (_, at) => at % 2 === 0,
    )) {
      const sentinel = deployment.get('X');
      const [, value = 'absent'] = wordsIn(await deployment.ask(sentinel, `SENTINEL CONFIG GET ${name}`));
      values[name] = value.replace(String(sentinel.port), '<port>');
    }
    return values;
  });
  await requestFailover(operator, 'X');
  await operator.checkRestored();
  const callsOf = async (deployment: Deployment): Promise<Fields> => {
    const lastCall = (script: string, pattern: RegExp): string => {
      const file = join(deployment.get('X').side.home, `${script}.log`);
      const lines = existsSync(file) ? readFileSync(file, 'utf8').split('\n') : [];
      return (
        lines
          .findLast((line) => pattern.test(line))
          ?.replaceAll(/\d{5}/g, (port) => deployment.nameAt(port)) ?? 'absent'
      );
    };
    return {
      notification: lastCall('notify', /^\+switch-master/),
      reconfiguration: lastCall('reconfigure', /start/),
    };
  };
  await until(
    'Valkey has run the scripts',
    async () => !Object.values(await callsOf(pair.valkey)).includes('absent'),
    PATIENCE_MS,
  );
  await operator.converge('Sentinel', 'scripts', callsOf);
  operator.edit('X', { own: {}, follows: 'A' });
  await operator.restart('X');
}

export const surveys: Readonly<Record<string, Action>> = {
  'send every command to a replica': { needs: { sentinels: 0, replicas: 1 }, run: surveyReplica },
  'send commands that change no role': { needs: { sentinels: 0 }, run: surveySteering },
  'change what is not a key': { needs: { sentinels: 0 }, run: surveyReach },
  'read every field of INFO': {
    needs: { sentinels: 0 },
    varies: true,
    async run(operator) {
      await compareInfo(operator, 'master', 'A');
      await compareInfo(operator, 'replica', 'B');
    },
  },
  'give a replica every directive': { needs: { sentinels: 0, replicas: 2 }, run: surveyDirectives },
  'send every command to a Sentinel': { needs: { sentinels: 3 }, run: surveySentinel },
  'give a Sentinel every directive': { needs: { sentinels: 3, replicas: 2 }, run: surveySentinelDirectives },
};
