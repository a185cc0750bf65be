/** The pods of Spotahome's and Opstree's operators, and the commands with which those form the replication at run time. */
import assert from 'node:assert/strict';
import { claims, configMap, ORDINALS, restricted } from './charts.ts';
import { LOGIN, PASSWORD, type Operated, type Service, type ShapeFactory } from './shapes.ts';

const AUTHENTICATION = `requirepass ${PASSWORD}\nmasterauth ${PASSWORD}\nrepl-diskless-sync-delay 0`;

interface Pod {
  readonly service: Service;
  readonly ip: string;
  /** Its reply to INFO replication. */
  readonly info: string;
}

/** The servers from the oldest to the newest, or none unless all of them respond. */
async function observe(deployment: Operated): Promise<Pod[]> {
  const pods: Pod[] = [];
  for (const service of deployment.services.filter((each) => deployment.servers.includes(each))) {
    const info = await deployment.ask(service, 'info replication');
    if (info.includes('role:'))
      pods.push({ service, info, ip: deployment.docker.container(service.name).address });
  }
  return pods.length === ORDINALS.length ? pods : [];
}

const isMaster = ({ info }: Pod): boolean => info.includes('role:master');

async function follow(deployment: Operated, pods: readonly Pod[], master: Pod): Promise<void> {
  for (const pod of pods) if (pod !== master) await deployment.ask(pod.service, `slaveof ${master.ip} 6379`);
}

async function reconcileSpotahome(deployment: Operated): Promise<void> {
  const { sentinels } = deployment;
  const pods = await observe(deployment);
  if (pods.length === 0 || sentinels.length === 0) return;
  const [master, ...others] = pods.filter(isMaster);
  // The operator leaves several masters to a person.
  if (others.length > 0) return;
  if (master === undefined) {
    const hasQuorum = (await deployment.askSentinel(sentinels[0]!, 'sentinel ckquorum mymaster')).startsWith(
      'OK',
    );
    if (hasQuorum && !pods.every(({ info }) => info.includes('master_host:127.0.0.1'))) return;
    for (const pod of pods)
      if ((await deployment.ask(pod.service, 'slaveof no one')).startsWith('OK'))
        return follow(deployment, pods, pod);
    return;
  }
  if (pods.some((pod) => pod !== master && !pod.info.includes(`master_host:${master.ip} `)))
    await follow(deployment, pods, master);
  // An error here would end each pass of the operator before it has configured the Sentinels.
  assert.equal(await deployment.ask(master.service, 'config set replica-priority 100'), 'OK');
  for (const sentinel of sentinels) {
    const state = await deployment.askSentinel(sentinel, 'sentinel master mymaster');
    if (state.includes(` ip ${master.ip} port 6379 `) || !state.startsWith('name')) continue;
    const commands = [
      'remove mymaster',
      `monitor mymaster ${master.ip} 6379 2`,
      `set mymaster auth-pass ${PASSWORD}`,
    ];
    commands.push('set mymaster down-after-milliseconds 5000', 'set mymaster failover-timeout 10000');
    // A Redis 6.2 Sentinel can connect before it has the password, and then finds no replicas. The operator resets
    // a Sentinel once it notices that; this model resets each one in advance.
    commands.push('reset *');
    const replies = await deployment.askSentinel(
      sentinel,
      commands.map((each) => `sentinel ${each}`).join('\n'),
    );
    assert.equal(replies, 'OK OK OK OK OK 1');
  }
}

/** Every server starts as a replica of itself, and every Sentinel monitors itself. One Sentinel stands for the three. */
export const spotahomeOperator: ShapeFactory = async (docker) => {
  const files = await configMap(docker, '/redis', {
    'redis.conf': `slaveof 127.0.0.1 6379\nsave 900 1\nsave 300 10\nuser pinger -@all +ping on >pingpass\n${AUTHENTICATION}`,
    'sentinel.conf':
      'sentinel monitor mymaster 127.0.0.1 6379 2\nsentinel down-after-milliseconds mymaster 1000',
    ready: `redis-cli --user pinger --pass pingpass ping | grep PONG &&
      redis-cli ${LOGIN.join(' ')} info replication | grep -Ec 'master_sync_in_progress:1|master_host:127.0.0.1' | grep -x 0`,
    stop: `if [ "$(redis-cli -h sentinel -p 26379 sentinel get-master-addr-by-name mymaster | head -1)" = "$(hostname -i)" ]; then
      redis-cli -h sentinel -p 26379 sentinel failover mymaster && sleep 3
    fi
    redis-cli ${LOGIN.join(' ')} save`,
  });
  const servers = ORDINALS.map((ordinal) => `rfr-${ordinal}`).map((name) => ({
    name,
    options: [...restricted(1_000), files, `--hostname=${name}`, `--volume=${name}:/data`],
    command: ['redis-server', '/redis/redis.conf'],
    health: ['sh', '/redis/ready'],
    preStop: ['sh', '/redis/stop'],
  }));
  const sentinel = {
    name: 'sentinel',
    options: [...restricted(1_000), files, '--volume=sentinel:/data'],
    emptyDirs: ['sentinel'],
    init: ['cp', '/redis/sentinel.conf', '/data'],
    command: ['redis-server', '/data/sentinel.conf', '--sentinel'],
    health: ['sh', '-c', 'redis-cli -p 26379 sentinel get-master-addr-by-name mymaster | head -1 | grep ^10'],
  };
  await claims(docker, servers);
  return {
    ...{ server: 'redis-server-6', servers, sentinels: [sentinel], reconcile: reconcileSpotahome },
    ...{ cli: LOGIN, endpoint: { name: 'mymaster' } },
  };
};

const fieldOf = ({ info }: Pod, name: string): string =>
  new RegExp(`\\b${name}:(\\S*)`).exec(info)?.[1] ?? '';
const replicasOf = (pod: Pod): number => Number(fieldOf(pod, 'connected_slaves'));
const offsetOf = (pod: Pod): number => Number(fieldOf(pod, 'master_repl_offset'));

/** The operator never promotes a replica, and chooses among masters without replicas only if all pods are such masters. */
function opstreeMaster(pods: readonly Pod[], recorded: Service | undefined): Pod | undefined {
  const masters = pods.filter(isMaster);
  if (masters.length === 1) return masters[0];
  const established = masters.find((pod) => replicasOf(pod) > 0);
  if (established !== undefined || masters.length < pods.length) return established;
  return (
    pods.find(({ service }) => service === recorded) ?? pods.toSorted((a, b) => offsetOf(b) - offsetOf(a))[0]
  );
}

/** Returns the master, which the operator records for its next pass. */
async function reconcileOpstree(
  deployment: Operated,
  recorded: Service | undefined,
): Promise<Service | undefined> {
  const pods = await observe(deployment);
  const master = opstreeMaster(pods, recorded);
  if (master === undefined) return undefined;
  const others = pods.filter((pod) => pod !== master);
  const isOrphan = (pod: Pod): boolean =>
    fieldOf(pod, 'master_link_status') === 'down' &&
    !pods.some(({ ip }) => ip === fieldOf(pod, 'master_host'));
  const targets = others.filter(
    others.some(isMaster) ? isMaster : (pod) => replicasOf(master) === 0 || isOrphan(pod),
  );
  const hasKeys = async ({ service }: Pod): Promise<boolean> =>
    (await deployment.ask(service, 'info keyspace')).includes('keys=');
  if (!(await hasKeys(master))) for (const pod of targets) if (await hasKeys(pod)) return undefined;
  for (const { service } of targets)
    if (!(await deployment.ask(service, `slaveof ${master.ip} 6379`)).startsWith('OK')) return undefined;
  return master.service;
}

/** Every server starts as a master, with the configuration that the operator's init container generates. */
export const opstreeOperator: ShapeFactory = async (docker) => {
  const files = await configMap(docker, '/etc/redis', {
    'redis.conf': `bind 0.0.0.0 ::\nsupervised no\npidfile /var/run/redis.pid\nprotected-mode yes\n${AUTHENTICATION}
save 900 1\nAppendonly yes\nAppendfilename "Appendonly.aof"\ndir /data`,
  });
  const servers = ORDINALS.map((ordinal) => `replication-${ordinal}`).map((name) => ({
    name,
    options: [...restricted(1_000), files, `--volume=${name}:/data`, '--env=SETUP_MODE=replication'],
    command: ['redis-server', '/etc/redis/redis.conf'],
    health: ['sh', '-c', `redis-cli ${LOGIN.join(' ')} ping | grep PONG`],
  }));
  await claims(docker, servers);
  let recorded: Service | undefined;
  const reconcile = async (deployment: Operated): Promise<void> => {
    recorded = (await reconcileOpstree(deployment, recorded)) ?? recorded;
  };
  return { server: 'redis-server', servers, reconcile, isOrdered: true, cli: LOGIN, endpoint: {} };
};
