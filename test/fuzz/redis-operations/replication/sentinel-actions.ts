/** What operators do to a deployment with Sentinels. A is the master that those name, so after a failover it is another server. */
import { until } from '../../../support/processes.ts';
import { PATIENCE_MS } from '../../../support/redis-service.ts';
import { pick } from '../choices.ts';
import {
  acceptPasswords,
  anyReplicaOf,
  anySignal,
  newPassword,
  usePassword,
  type Action,
} from './actions.ts';
import { DOWN_AFTER_MS, type Deployment, type Instance } from './deployment.ts';
import type { Operator } from './operator.ts';
import { hasOwnUsers, MASTER_NAME } from './plan.ts';

const MONITORED = { sentinels: 3 } as const;

const set = (operator: Operator, names: string, options: string): Promise<boolean> =>
  operator.send('sentinel-set', names, `SENTINEL SET ${MASTER_NAME} ${options}`);

/** Starts the replica B, with the configuration that it has had or with that of a start script. */
async function startReplica(operator: Operator): Promise<void> {
  if (operator.plan.asksSentinel) operator.edit('B', { follows: 'A' });
  await operator.start('B');
}

/** Runs what causes a failover, and compares the announcement that a subscriber gets. The former master is B afterwards. */
export async function failOver(operator: Operator, cause: () => Promise<unknown>): Promise<void> {
  const { pair } = operator;
  const listen = async (deployment: Deployment) => {
    const subscriber = await deployment.get('Z').side.connect();
    await subscriber.call('SUBSCRIBE +switch-master');
    return { subscriber, former: deployment.get('A') };
  };
  const listeners = await pair.both(listen);
  await cause();
  await pair.compare('Sentinel', '+switch-master', async (deployment) => {
    const { subscriber, former } = listeners[Number(deployment === pair.kvraft)]!;
    using redis = subscriber;
    const words = (await redis.next()).split(' ').slice(-5);
    const roleOf = ({ port }: Instance): [string, string] => [
      String(port),
      port === former.port ? 'former' : 'other',
    ];
    const roles = new Map(deployment.servers.map(roleOf));
    return words.map((word) => roles.get(word) ?? word);
  });
}

/** Valkey's Sentinel refuses while it lacks a recent report of the replicas. */
export async function requestFailover(operator: Operator, name: string): Promise<void> {
  const { pair } = operator;
  const command = `SENTINEL FAILOVER ${MASTER_NAME}`;
  const ask = (deployment: Deployment): Promise<string> => deployment.ask(deployment.get(name), command);
  await failOver(operator, async () => {
    await until('Valkey fails over', async () => (await ask(pair.valkey)) === '+OK', PATIENCE_MS);
    pair.record('reply', 'sentinel|failover', ['+OK', await ask(pair.kvraft)]);
  });
}

async function loseMaster(operator: Operator, cause: () => Promise<void>): Promise<void> {
  await failOver(operator, async () => {
    await cause();
    await set(operator, 'XYZ', 'down-after-milliseconds 2000');
  });
  await operator.settle();
  await set(operator, 'XYZ', `down-after-milliseconds ${DOWN_AFTER_MS}`);
  await operator.observe('master-down');
  await operator.observeSentinels('master-down');
}

export const sentinelActions: Readonly<Record<string, Action>> = {
  'restart the master': {
    needs: MONITORED,
    varies: true,
    async run(operator, prng) {
      const signal = anySignal(prng);
      await loseMaster(operator, () => operator.stop('A', signal));
      await startReplica(operator);
    },
  },

  "lose the master's volume": {
    needs: MONITORED,
    isOptional: true,
    async run(operator) {
      await loseMaster(operator, () => operator.erase('A'));
      await startReplica(operator);
    },
  },

  'lose the master while a replica has the priority 0': {
    needs: { ...MONITORED, replicas: 2 },
    isOptional: true,
    async run(operator) {
      operator.edit('B', { follows: 'A', own: { 'replica-priority': 0 } });
      await operator.restart('B');
      await operator.observe('priority-0');
      await operator.observeSentinels('priority-0');
      await loseMaster(operator, () => operator.stop('A', 'SIGKILL'));
      await startReplica(operator);
      await operator.observe('priority-0');
      operator.edit('ABC', { own: {} });
      operator.edit('C', { follows: 'A' });
      await operator.restart('C');
    },
  },

  'restart a monitored replica': {
    needs: MONITORED,
    isOptional: true,
    async run(operator, prng) {
      await operator.stop('B', anySignal(prng));
      await operator.observe('replica-down');
      await startReplica(operator);
    },
  },

  'send SENTINEL FAILOVER': {
    needs: MONITORED,
    run: (operator, prng) => requestFailover(operator, pick(prng, ['X', 'Y', 'Z'])),
  },

  'send REPLICAOF NO ONE to a monitored replica': {
    needs: MONITORED,
    run: async (operator, prng) => void (await operator.send('no-one', 'B', `${anyReplicaOf(prng)} NO ONE`)),
  },

  'remove replicaof from a monitored replica': {
    needs: MONITORED,
    isOptional: true,
    async run(operator) {
      operator.edit('B', { follows: null });
      await operator.restart('B');
      await operator.checkRestored();
      operator.edit('B', { follows: 'A' });
      await operator.restart('B');
    },
  },

  'restart a Sentinel': {
    needs: MONITORED,
    async run(operator, prng) {
      await operator.send('shutdown', 'X', 'SHUTDOWN');
      await operator.stop('X', anySignal(prng));
      await operator.observe('sentinel-down');
      await operator.resume('X');
    },
  },

  'replace all Sentinels': {
    needs: MONITORED,
    isOptional: true,
    async run(operator) {
      await operator.erase('XYZ');
      await operator.observe('sentinels-down');
      operator.edit('XYZ', { follows: 'A' });
      await operator.start('XYZ');
    },
  },

  'restart all servers and Sentinels': {
    needs: MONITORED,
    isOptional: true,
    async run(operator, prng) {
      await operator.stop('ABCXYZ', anySignal(prng));
      operator.appoint('A');
      for (const names of pick(prng, [['ABCXYZ'], ['AX', 'BY', 'CZ'], ['XYZ', 'CBA']]))
        await operator.start(names);
    },
  },

  'make a Sentinel forget the deployment': {
    needs: MONITORED,
    async run(operator, prng) {
      await operator.send('reset', 'X', `SENTINEL RESET ${pick(prng, ['*', MASTER_NAME])}`);
      await operator.observeSentinels('reset');
      await operator.send('remove', 'Y', `SENTINEL REMOVE ${MASTER_NAME}`);
      await operator.send('removed', 'Y', `SENTINEL GET-MASTER-ADDR-BY-NAME ${MASTER_NAME}`);
      await operator.send('monitor', 'Y', `SENTINEL MONITOR ${MASTER_NAME} <A> 2`);
      const user = hasOwnUsers(operator.plan) ? 'auth-user sentinel ' : '';
      const times = `down-after-milliseconds ${DOWN_AFTER_MS} failover-timeout 10000`;
      await set(operator, 'Y', `${user}auth-pass ${operator.pair.valkey.get('Y').password} ${times}`);
    },
  },

  'change the password of servers and Sentinels': {
    needs: MONITORED,
    async run(operator, prng) {
      const password = newPassword(prng);
      await acceptPasswords(operator, [operator.pair.valkey.get('A').password, password]);
      await usePassword(operator, 'ABC', password);
      await set(operator, 'XYZ', `auth-pass ${password}`);
      await acceptPasswords(operator, [password]);
      await operator.checkRestored();
      await requestFailover(operator, 'Y');
      await operator.checkRestored();
      operator.edit('XYZ', { password, follows: 'A' });
      for (const name of 'XYZ') await operator.restart(name);
    },
  },
};
