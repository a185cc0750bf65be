/** What operators do to a primary and its replicas. Each action begins and ends with A as the master of all other servers. */
import type { Prng } from '#dist/base/prng.js';
import { pick } from '../choices.ts';
import type { Deployment } from './deployment.ts';
import { successOf, type Operator } from './operator.ts';
import { ALL, replicaUserOf, type Shape } from './plan.ts';

export interface Action {
  /** The deployments to which it applies. */
  readonly needs: Partial<Shape>;
  /** Whether its outcome depends on the number of replicas, so that even a short run needs both numbers. */
  readonly varies?: true;
  /** Whether a short run can leave it out, because the list and the tables of kvraft are covered without it. */
  readonly isOptional?: true;
  readonly run: (operator: Operator, prng: Prng) => Promise<void>;
}

export const anySignal = (prng: Prng): NodeJS.Signals => pick(prng, ['SIGTERM', 'SIGKILL'] as const);
export const anyReplicaOf = (prng: Prng): string => pick(prng, ['REPLICAOF', 'SLAVEOF']);
export const newPassword = (prng: Prng): string => `password-${prng.uint32()}`;

const PLAIN = { sentinels: 0 } as const;

/** Turns the detached B into a replica again, which gives up its own writes. */
async function rejoin(operator: Operator, prng: Prng): Promise<void> {
  await operator.converge('role', 'detached', (deployment) => deployment.roles());
  await operator.checkLedger('detached', 'B');
  await operator.observe('detached');
  operator.edit('B', { follows: 'A' });
  await operator.send('rejoin', 'B', `${anyReplicaOf(prng)} <A>`);
  await operator.followAdvice('rejoin', 'B', 'settle');
  await operator.observe('rejoined');
  await operator.restart('B');
}

/** Gives all servers these passwords for their replicas, with commands. The files have them for the next start. */
export async function acceptPasswords(operator: Operator, passwords: readonly string[]): Promise<void> {
  const { plan, pair } = operator;
  operator.edit('ABC', { passwords });
  if (plan.hasAclFile) {
    await pair.both((deployment) => deployment.servers.forEach((server) => deployment.configure(server)));
    return void (await operator.send('acl-load', 'ABC', 'ACL LOAD'));
  }
  const users = replicaUserOf(plan) === 'default' ? ['default'] : ['replica', 'sentinel'];
  const rules = passwords.map((password) => `>${password}`).join(' ');
  const commands =
    plan.login === 'requirepass' && passwords.length === 1
      ? [`CONFIG SET requirepass ${passwords[0]}`]
      : users.map((user) => `ACL SETUSER ${user} resetpass ${rules}`);
  for (const command of commands) await operator.send('set-passwords', 'ABC', command);
}

export async function usePassword(operator: Operator, names: string, password: string): Promise<void> {
  operator.edit(names, { password });
  await operator.send('masterauth', names, `CONFIG SET masterauth ${password}`);
}

const currentPassword = ({ pair }: Operator): string => pair.valkey.get('A').password;

/** Valkey checks the password only when a replica connects. */
async function reconnectReplicas({ pair: { valkey } }: Operator): Promise<void> {
  await valkey.ask(valkey.get('A'), 'CLIENT KILL TYPE replica');
}

async function comparePause(deployment: Deployment): Promise<string[]> {
  const master = deployment.get('A');
  using writer = await master.side.connect();
  const paused = await deployment.ask(master, 'CLIENT PAUSE 600000 WRITE');
  const written = writer.call('SET paused 1');
  const during = await deployment.ask(master, 'PING', 'EXISTS paused');
  const resumed = await deployment.ask(master, 'CLIENT UNPAUSE');
  return [paused, during, resumed, await written, await deployment.ask(master, 'DEL paused')];
}

export const actions: Readonly<Record<string, Action>> = {
  'restart a replica': {
    needs: PLAIN,
    isOptional: true,
    async run(operator, prng) {
      await operator.stop('B', anySignal(prng));
      await operator.observe('replica-down');
      await operator.start('B');
    },
  },

  'restart the primary': {
    needs: PLAIN,
    varies: true,
    async run(operator, prng) {
      await operator.stop('A', anySignal(prng));
      await operator.observe('primary-down');
      await operator.start('A');
    },
  },

  'restart all servers': {
    needs: PLAIN,
    isOptional: true,
    async run(operator, prng) {
      await operator.stop('ABC', anySignal(prng));
      for (const names of pick(prng, [['ABC'], ['A', 'B', 'C'], ['C', 'B', 'A']]))
        await operator.start(names);
    },
  },

  "lose a replica's volume": {
    needs: {},
    isOptional: true,
    async run(operator) {
      await operator.erase('B');
      operator.edit('B', { follows: 'A' });
      await operator.start('B');
    },
  },

  "lose the primary's volume": {
    needs: { ...PLAIN, replicas: 2 },
    async run(operator) {
      await operator.send('set', 'A', 'SET kept 1');
      await operator.erase('A');
      await operator.start('A');
      await operator.observe('empty-primary');
      await operator.converge('data', 'empty-primary', (deployment) =>
        deployment.probe(deployment.servers, (server) => deployment.ask(server, 'EXISTS kept')),
      );
    },
  },

  'replace a replica with an empty server and REPLICAOF': {
    needs: PLAIN,
    isOptional: true,
    async run(operator, prng) {
      await operator.erase('B');
      operator.edit('B', { follows: null });
      await operator.start('B');
      await operator.send('attach', 'B', `${anyReplicaOf(prng)} <A>`);
      await operator.checkRestored();
      operator.edit('B', { follows: 'A' });
      await operator.restart('B');
    },
  },

  'detach a replica with REPLICAOF NO ONE': {
    needs: PLAIN,
    async run(operator, prng) {
      if (!(await operator.send('no-one', 'B', `${anyReplicaOf(prng)} NO ONE`)))
        await operator.followAdvice('no-one', 'B', 'detach');
      await rejoin(operator, prng);
    },
  },

  'detach a replica by removing replicaof': {
    needs: PLAIN,
    async run(operator, prng) {
      operator.edit('B', { follows: null });
      await operator.restart('B');
      await operator.observe('without-replicaof');
      await operator.followAdvice('without-replicaof', 'B', 'detach');
      await rejoin(operator, prng);
    },
  },

  'promote a replica after the primary has failed': {
    needs: PLAIN,
    varies: true,
    async run(operator, prng) {
      const replicaOf = anyReplicaOf(prng);
      // Otherwise the only replica could lack the last writes.
      await operator.send('wait', 'A', 'DEL key', 'SET last 1', `WAIT ${operator.plan.replicas} 0`);
      await operator.stop('A', 'SIGKILL');
      if (!(await operator.send('promote', 'B', `${replicaOf} NO ONE`)))
        await operator.followAdvice('promote', 'B', 'recover');
      await operator.send('follow-promoted', 'C', `${replicaOf} <B>`);
      await operator.observe('promoted');
      operator.edit('A', { follows: 'B' });
      await operator.start('A');
      await operator.observe('demoted');
      await operator.stop('ABC');
      operator.appoint('A');
      await operator.start('ABC');
    },
  },

  'swap the roles with FAILOVER': {
    needs: PLAIN,
    varies: true,
    async run(operator, prng) {
      const options = ['TO <B>', 'TO <B> TIMEOUT 60000', 'TIMEOUT 60000 TO <B> FORCE'];
      const given = pick(prng, operator.plan.replicas === 1 ? ['', ...options] : options);
      await operator.send('failover', 'A', `FAILOVER ${given}`.trim());
      await operator.observe('failed-over');
      await operator.send('failover', 'B', 'FAILOVER TO <A>');
    },
  },

  'swap the roles with REPLICAOF': {
    needs: PLAIN,
    isOptional: true,
    async run(operator, prng) {
      const replicaOf = anyReplicaOf(prng);
      for (const [from, to] of ['AB', 'BA'] as const) {
        await operator.send('demote', `${from}C`, `${replicaOf} <${to}>`);
        await operator.send('succeed', to!, `${replicaOf} NO ONE`);
        await operator.observe('swapped');
      }
    },
  },

  'swap the roles by editing the files': {
    needs: PLAIN,
    isOptional: true,
    async run(operator, prng) {
      for (const primary of 'BA') {
        operator.appoint(primary);
        for (const names of pick(prng, [['ABC'], ['A', 'B', 'C'], ['C', 'B', 'A']]))
          await operator.restart(names);
        await operator.observe('swapped');
      }
    },
  },

  'chain the replicas': {
    needs: { ...PLAIN, replicas: 2 },
    async run(operator, prng) {
      for (const [master, step] of [
        ['B', 'chained'],
        ['A', 'unchained'],
      ] as const) {
        operator.edit('C', { follows: master });
        if (prng.chance(0.5)) await operator.restart('C');
        else await operator.send('chain', 'C', `${anyReplicaOf(prng)} <${master}>`);
        await operator.observe(step);
      }
    },
  },

  'make a replica writable': {
    needs: {},
    async run(operator, prng) {
      for (const [value, step] of [
        ['no', 'writable'],
        ['yes', 'read-only'],
      ] as const) {
        operator.edit('B', { follows: 'A', own: { 'replica-read-only': value } });
        if (prng.chance(0.5)) await operator.restart('B');
        else
          await operator.send(
            'read-only',
            'B',
            `CONFIG SET ${pick(prng, ['replica', 'slave'])}-read-only ${value}`,
          );
        await operator.observe(step);
      }
      operator.edit('B', { own: {} });
    },
  },

  'give a replica its own users and command names': {
    needs: PLAIN,
    async run(operator, prng) {
      const flush = pick(prng, ['FLUSHALL', 'FLUSHDB']);
      const app = (rules: string) => ({ 'user app': `on >app ${rules}` });
      const own = {
        ...app('~* +@read'),
        [`rename-command ${flush}`]: '',
        'user analyst': 'on >analyst ~* +@read',
      };
      operator.edit('AC', { own: app(ALL) });
      operator.edit('B', { own: { ...own, 'replica-read-only': pick(prng, ['yes', 'no']) } });
      await operator.restart('ABC');
      await operator.converge('role', 'own-rules', (deployment) => deployment.roles());
      await operator.converge('login', 'own-rules', (deployment) =>
        deployment.probe(deployment.servers, (server) => deployment.ask(server, 'AUTH app app')),
      );
      await operator.compareReach(
        'shared-user',
        'A',
        ['AUTH app app', 'SET guarded 1'],
        'EXISTS guarded',
        ':1',
      );
      await operator.compareReach(
        'stricter-user',
        'B',
        ['AUTH app app', 'DEL guarded'],
        'EXISTS guarded',
        ':0',
      );
      await operator.compareReach('renamed-command', 'B', [flush], 'EXISTS guarded', ':0');
      await operator.converge('read', 'own-user', async (deployment) => ({
        B: successOf(await deployment.ask(deployment.get('B'), 'AUTH analyst analyst')),
      }));
      operator.edit('ABC', { own: {} });
      await operator.restart('ABC');
    },
  },

  'change the password without an interruption': {
    needs: PLAIN,
    isOptional: true,
    async run(operator, prng) {
      const password = newPassword(prng);
      await acceptPasswords(operator, [currentPassword(operator), password]);
      await usePassword(operator, 'ABC', password);
      await acceptPasswords(operator, [password]);
      await reconnectReplicas(operator);
    },
  },

  'change the password in the files, except on a replica': {
    needs: PLAIN,
    isOptional: true,
    async run(operator, prng) {
      const password = newPassword(prng);
      await operator.stop('ABC');
      operator.edit('AC', { password, passwords: [password] });
      await operator.start('AC');
      await operator.observe('replica-down');
      operator.edit('B', { isShutOut: true });
      await operator.start('B');
      await operator.observe('revoked');
      operator.edit('B', { password, passwords: [password], isShutOut: false });
      await operator.restart('B');
    },
  },

  'remove the password of a running replica': {
    needs: PLAIN,
    async run(operator, prng) {
      const password = newPassword(prng);
      await acceptPasswords(operator, [currentPassword(operator), password]);
      await usePassword(operator, 'AC', password);
      await acceptPasswords(operator, [password]);
      await reconnectReplicas(operator);
      operator.edit('B', { isShutOut: true });
      await operator.observe('revoked');
      await usePassword(operator, 'B', password);
      operator.edit('B', { isShutOut: false });
    },
  },

  'require replicas for writes': {
    needs: PLAIN,
    varies: true,
    async run(operator, prng) {
      operator.edit('ABC', { own: { 'min-replicas-to-write': 1, 'min-replicas-max-lag': 60 } });
      await operator.restart('ABC');
      await operator.observe('enough-replicas');
      await operator.untilVoters(1 + operator.plan.replicas);
      await operator.stop('B', anySignal(prng));
      await operator.observe('fewer-replicas');
      operator.edit('ABC', { own: {} });
      await operator.stop('AC');
      await operator.start('ABC');
    },
  },

  'require replicas only in the file of a replica': {
    needs: { ...PLAIN, replicas: 1 },
    async run(operator) {
      operator.edit('B', { own: { 'min-replicas-to-write': 1, 'min-replicas-max-lag': 60 } });
      await operator.restart('B');
      await operator.observe('enough-replicas');
      await operator.untilVoters(2);
      await operator.stop('B', 'SIGKILL');
      await operator.observe('strict-replica-down');
      operator.edit('B', { own: {} });
      await operator.start('B');
    },
  },

  'stop all replicas': {
    needs: { ...PLAIN, replicas: 2 },
    async run(operator) {
      await operator.stop('BC', 'SIGKILL');
      await operator.observe('replicas-down');
      await operator.start('BC');
    },
  },

  'pause the writes': {
    needs: PLAIN,
    run: async ({ pair }) => void (await pair.compare('reply', 'client|pause', comparePause)),
  },
};
