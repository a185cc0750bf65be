/** Pods that find their roles as those of Bitnami's chart and of the chart redis-ha do. The scripts are ours, with shorter delays. */
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import type { Docker } from '../docker.ts';
import { root } from '../root.ts';
import { LOGIN, PASSWORD, writeLines, type Service, type Shape, type ShapeFactory } from './shapes.ts';

export const ORDINALS = [0, 1, 2];
export const restricted = (user: number): string[] => [
  `--user=${user}:${user}`,
  '--read-only',
  '--cap-drop=ALL',
];

/** Writes files as a ConfigMap does, and returns the option that mounts them. */
export async function configMap(
  docker: Docker,
  target: string,
  files: Record<string, string>,
): Promise<string> {
  await docker.shell('install -d -m 755 config-map');
  for (const [name, text] of Object.entries(files)) {
    writeLines(docker, `config-map/${name}`, [text]);
    chmodSync(join(docker.directory, 'config-map', name), 0o755);
  }
  return `--volume=./config-map:${target}:ro`;
}

/** Creates the volumes that a pod's user can write to. */
export const claims = (docker: Docker, pods: readonly Service[]): Promise<string> =>
  docker.shell(`install -d -m 777 ${pods.map(({ name }) => docker.volume(name)).join(' ')}`);

const LIBRARIES = ['os', 'log', 'file', 'validations'].map((name) => `/opt/bitnami/scripts/lib${name}.sh`);
const SCRIPTS = '/opt/bitnami/scripts/start-scripts';

/** As in the chart, an error does not end a script. */
const BITNAMI_PRELUDE = `#!/bin/bash
${LIBRARIES.map((file) => `. ${file}`).join('\n')}
self=$HOSTNAME.headless
find_master() {
  info 'looking for the master'
  retry_while 'eval timeout 30 redis-cli -h sentinels -p 26379 sentinel get-master-addr-by-name shop' 2 1
}
is_replaced() { [ "$(redis-cli -p 26379 sentinel get-master-addr-by-name shop | head -1)" != $self ]; }`;

const BITNAMI_FILES = {
  'redis.conf': 'dir /data\nappendonly yes\nsave ""\nrename-command FLUSHDB ""\nrename-command FLUSHALL ""',
  server: `${BITNAMI_PRELUDE}
master=$REDIS_MASTER_HOST
if is_boolean_yes "$HAS_SENTINELS" && found=($(find_master)); then master=$found; fi
flags=(--port 6379 --requirepass "$REDIS_PASSWORD" --masterauth "$REDIS_PASSWORD" --include ${SCRIPTS}/redis.conf)
[ -z "$HAS_SENTINELS$master" ] || flags+=(--replica-announce-ip $self --replica-announce-port 6379)
[ "\${master:-$self}" = $self ] || flags+=(--replicaof $master 6379)
exec redis-server "\${flags[@]}"`,
  sentinel: `${BITNAMI_PRELUDE}
id_of() { echo $1 | openssl sha1 | awk '{ print $2 }'; }
found=($(find_master)) || found=$self
file=/opt/bitnami/redis-sentinel/etc/sentinel.conf
printf '%s\\n' 'dir /tmp' "requirepass $REDIS_PASSWORD" >$file
printf 'sentinel %s\\n' 'monitor shop unknown 6379 2' 'down-after-milliseconds shop 60000' "auth-pass shop $REDIS_PASSWORD" \\
  "myid $(id_of $HOSTNAME)" {resolve,announce}'-hostnames yes' "announce-ip $self" >>$file
replace_in_file $file '^sentinel monitor .*' "sentinel monitor shop $found 6379 2" false
for pod in node-{0,1,2}; do
  getent hosts $pod.headless >/dev/null || continue
  [ $pod = $HOSTNAME ] || echo "sentinel known-sentinel shop $pod.headless 26379 $(id_of $pod)"
  [ $pod.headless = $found ] || echo "sentinel known-replica shop $pod.headless 6379"
done >>$file
exec redis-server $file --sentinel`,
  stop: `${BITNAMI_PRELUDE}
[ "$(redis-cli role | head -1)" = master ] && ! is_replaced || exit 0
redis-cli client pause 22000 write
redis-cli -p 26379 sentinel failover shop
retry_while is_replaced 5 1`,
};

const pingAt = (port: number): string[] => ['bash', '-ec', `[ "$(redis-cli -p ${port} ping)" = PONG ]`];

/** Bitnami's chart: three pods with a Sentinel each, or a master and a StatefulSet of replicas. */
export const bitnamiChart =
  (hasSentinels: boolean): ShapeFactory =>
  async (docker) => {
    const files = await configMap(docker, SCRIPTS, BITNAMI_FILES);
    const servers = ORDINALS.map((ordinal): Service => {
      const name = `node-${ordinal}`;
      const options = [
        ...[...restricted(1_001), files, `--hostname=${name}`, `--network-alias=${name}.headless`],
        ...[`--env=REDIS_PASSWORD=${PASSWORD}`, `--env=REDISCLI_AUTH=${PASSWORD}`, '--entrypoint=/bin/bash'],
        ...[
          `--volume=${name}:/data`,
          `--volume=${name}-tmp:/tmp`,
          `--volume=${name}-etc:/opt/bitnami/redis-sentinel/etc`,
        ],
      ];
      const pod = {
        name,
        command: ['-ec', `${SCRIPTS}/server`],
        health: pingAt(6_379),
        emptyDirs: [`${name}-tmp`, `${name}-etc`],
      };
      if (!hasSentinels)
        return {
          ...pod,
          options: [...options, `--env=REDIS_MASTER_HOST=${ordinal === 0 ? '' : 'node-0.headless'}`],
        };
      return {
        ...pod,
        options: [...options, '--env=HAS_SENTINELS=yes'],
        preStop: [`${SCRIPTS}/stop`],
        readyAlias: 'sentinels',
        sidecars: [
          {
            name: `${name}-sentinel`,
            options,
            command: ['-ec', `${SCRIPTS}/sentinel`],
            health: pingAt(26_379),
          },
        ],
      };
    });
    await claims(docker, servers);
    await docker.shell(`install -m 644 ${join(root, 'deploy', 'redis-image', 'libos.sh')} functions.sh`);
    const originalOptions = LIBRARIES.map((file) => `--volume=./functions.sh:${file}:ro`);
    return {
      server: 'redis-server-8',
      servers,
      originalOptions,
      isOrdered: true,
      cli: [],
      endpoint: { name: 'shop' },
    };
  };

const REDIS_HA_FILES = {
  init: `set -eu
address_of() { getent hosts announce-$1 | awk '{ print $1 }'; }
sentinel() { redis-cli -h sentinels -p 26379 sentinel "$@" shop; }
find_master() { sentinel get-master-addr-by-name | head -1 | grep -Ex '[0-9.]+'; }
responds() { [ "$(redis-cli -h "$1" ${LOGIN.join(' ')} ping)" = PONG ]; }
ordinal=\${HOSTNAME##*-}
self=$(address_of $ordinal)
master=$(find_master) || master=
if [ "$master" ] && ! responds $master; then
  sleep 4
  master=$(find_master)
  if responds $master; then :
  elif sentinel failover | grep NOGOODSLAVE; then master=
  else sleep 10; master=$(find_master); fi
fi
mkdir -p /data/conf
cd /data/conf
printf '%s\\n' 'dir /data' 'save ""' 'rename-command FLUSHALL ""' 'min-replicas-to-write 1' 'min-replicas-max-lag 5' \\
  'repl-diskless-sync-delay 0' 'requirepass ${PASSWORD}' 'masterauth ${PASSWORD}' "slave-announce-ip $self" >redis.conf
[ "$master$ordinal" = 0 ] || echo "slaveof \${master:=$(address_of 0)} 6379" >>redis.conf
echo 'dir /data' >sentinel.conf
printf 'sentinel %s\\n' "myid $(printf %040d $ordinal)" "monitor shop \${master:-$self} 6379 2" "announce-ip $self" \\
  'down-after-milliseconds shop 10000' 'auth-pass shop ${PASSWORD}' >>sentinel.conf`,
  ready: `set -- $(redis-cli ${LOGIN.join(' ')} role); [ "$1" = master ] || [ "$4" = connected ]`,
  stop: `is_master() { redis-cli ${LOGIN.join(' ')} info | grep -q role:master; }
is_master && [ "$(redis-cli -p 26379 sentinel failover shop)" = OK ] || exit 0
for second in 1 2 3 4 5; do is_master && sleep 1; done`,
};

/** The chart redis-ha as Argo CD configures it: a cache on `emptyDir` volumes. A Service gives each pod a lasting address. */
export const redisHaChart: ShapeFactory = async (docker): Promise<Shape> => {
  const files = await configMap(docker, '/scripts', REDIS_HA_FILES);
  const servers = ORDINALS.map((ordinal): Service => {
    const name = `server-${ordinal}`;
    const options = [
      ...[...restricted(1_000), files, `--hostname=${name}`, `--volume=${name}:/data`],
      ...[`--ip=10.0.0.${200 + ordinal}`, `--network-alias=announce-${ordinal}`],
    ];
    const command = ['redis-sentinel', '/data/conf/sentinel.conf'];
    return {
      ...{ name, options, emptyDirs: [name], readyAlias: 'sentinels' },
      init: ['sh', '/scripts/init'],
      command: ['redis-server', '/data/conf/redis.conf'],
      health: ['sh', '/scripts/ready'],
      preStop: ['sh', '/scripts/stop'],
      sidecars: [{ name: `${name}-sentinel`, options, command, health: pingAt(26_379) }],
    };
  });
  return { server: 'redis-server-8', servers, isOrdered: true, cli: LOGIN, endpoint: { name: 'shop' } };
};
