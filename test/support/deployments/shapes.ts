/** Redis deployments with replicas, in the shapes that public Compose files and charts have. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Compose } from '../compose.ts';
import type { Docker } from '../docker.ts';
import type { ProgramName } from '../programs.ts';

export const IMAGE = 'kvraft-redis';

/** A container, without its image. */
export interface Service {
  readonly name: string;
  /** Options of `docker run`. */
  readonly options: readonly string[];
  readonly command: readonly string[];
  /** The command of an init container, which has the same image and mounts. */
  readonly init?: readonly string[];
  /** The command of the health check or probe. */
  readonly health: readonly string[];
  /** The command that runs before the container gets SIGTERM. */
  readonly preStop?: readonly string[];
  /** The other containers of its pod, the Sentinel first. They share its address, and start and stop with it. */
  readonly sidecars?: readonly Service[];
  /** The named volumes that are empty at each start. */
  readonly emptyDirs?: readonly string[];
  /** A name that leads to it only after it has passed its probe. */
  readonly readyAlias?: string;
}

/** What an operator sees of a running deployment. */
export interface Operated {
  readonly docker: Docker;
  readonly services: readonly Service[];
  readonly servers: readonly Service[];
  readonly sentinels: readonly Service[];
  ask(server: Service, commands: string): Promise<string>;
  askSentinel(sentinel: Service, commands: string): Promise<string>;
}

/** How an application connects. */
export interface Endpoint {
  readonly host?: string;
  readonly port?: number;
  readonly sentinels?: readonly { readonly host: string; readonly port: number }[];
  readonly name?: string;
  readonly username?: string;
  readonly password?: string;
  /** The directory with `ca.crt`, `redis.crt` and `redis.key`. */
  readonly certificates?: string;
}

export interface Shape {
  /** The program that the deployment's own image contains. */
  readonly server: ProgramName;
  /** The first server is the primary. Each has a volume with its own name. */
  readonly servers: readonly Service[];
  /** The servers that scaling up adds. */
  readonly moreServers?: readonly Service[];
  readonly sentinels?: readonly Service[];
  /** Whether each server starts only after the one before it has passed its probe. */
  readonly isOrdered?: boolean;
  /** One pass of an operator, which runs whenever the deployment waits for something. */
  readonly reconcile?: (deployment: Operated) => Promise<void>;
  /** Options of `docker run` that add what only the deployment's own image has. */
  readonly originalOptions?: readonly string[];
  /** The options with which `redis-cli` connects inside a container. */
  readonly cli: readonly string[];
  readonly sentinelLogin?: readonly string[];
  /** Has the Sentinels, or the name that all servers share. */
  readonly endpoint: Endpoint;
}

/** Creates the files that the containers mount, and returns the containers. */
export type ShapeFactory = (docker: Docker) => Promise<Shape>;

export const PASSWORD = 'correct-horse';
export const LOGIN = ['--no-auth-warning', '-a', PASSWORD];

/** What the manual asks of a server without a password. */
const OPEN = '--env=KVRAFT_PROTECTED_MODE=false';

export function writeLines(docker: Docker, file: string, lines: readonly string[]): void {
  writeFileSync(join(docker.directory, file), `${lines.join('\n')}\n`);
}

export const shippedComposeFile: ShapeFactory = async (docker) => {
  writeLines(docker, '.env', [`REDIS_PASSWORD=${PASSWORD}`, 'METRICS_PASSWORD=battery-staple']);
  const compose = await Compose.read(docker, 'examples/compose.yaml');
  const servers = compose.services
    .filter((name) => name.startsWith('redis'))
    .map((name) => {
      const { image, command, ...service } = compose.definition(name);
      assert.equal(image, IMAGE);
      // Most Compose files announce no names, which is the harder case.
      return {
        name,
        ...service,
        command: command.filter((word) => !word.startsWith('--replica-announce-ip')),
      };
    });
  return { server: 'redis-server', servers, cli: [], endpoint: { host: 'redis-any', password: PASSWORD } };
};

/** The servers cannot rewrite their configuration files. The Sentinels must, so each has a directory. */
export const withSentinels: ShapeFactory = async (docker) => {
  const servers = ['redis-a', 'redis-b', 'redis-c'].map((name, at) => {
    writeLines(docker, `${name}.conf`, [
      ...['dir /data', 'appendonly yes', `requirepass ${PASSWORD}`, `masterauth ${PASSWORD}`],
      `replica-announce-ip ${name}`,
      ...(at === 0 ? [] : ['replicaof redis-a 6379']),
    ]);
    return {
      name,
      options: [`--volume=${name}:/data`, `--volume=./${name}.conf:/etc/redis/redis.conf:ro`],
      command: ['redis-server', '/etc/redis/redis.conf'],
      health: ['sh', '-c', `redis-cli ${LOGIN.join(' ')} ping | grep PONG`],
    };
  });
  const sentinels: Service[] = [];
  for (const name of ['sentinel-a', 'sentinel-b', 'sentinel-c']) {
    await docker.shell(`install -d -m 777 ${name}; install -m 666 /dev/null ${name}/sentinel.conf`);
    writeLines(docker, `${name}/sentinel.conf`, [
      ...['port 26379', 'sentinel resolve-hostnames yes', 'sentinel announce-hostnames yes'],
      ...[
        `sentinel announce-ip ${name}`,
        'sentinel monitor shop redis-a 6379 2',
        `sentinel auth-pass shop ${PASSWORD}`,
      ],
      ...['sentinel down-after-milliseconds shop 3000', 'sentinel failover-timeout shop 10000'],
    ]);
    sentinels.push({
      name,
      options: [`--volume=./${name}:/etc/sentinel`, '--user=redis'],
      command:
        name === 'sentinel-c'
          ? ['redis-server', '/etc/sentinel/sentinel.conf', '--sentinel']
          : ['redis-sentinel', '/etc/sentinel/sentinel.conf'],
      health: ['sh', '-c', 'redis-cli -p 26379 sentinel ckquorum shop | grep "^OK 3 usable"'],
    });
  }
  const addresses = sentinels.map(({ name }) => ({ host: name, port: 26_379 }));
  const endpoint = { sentinels: addresses, name: 'shop', password: PASSWORD };
  return { server: 'redis-server', servers, sentinels, cli: LOGIN, endpoint };
};

/** Has no password, and the older name of the directive. */
export const withOneReplica: ShapeFactory = async () => ({
  server: 'redis-server-6',
  servers: [
    { name: 'master', flags: [] },
    { name: 'slave', flags: ['--slaveof', 'master', '6379', '--slave-read-only', 'no'] },
  ].map(({ name, flags }) => ({
    name,
    options: [`--volume=${name}:/data`, OPEN],
    command: ['--appendonly', 'yes', ...flags],
    health: ['redis-cli', 'ping'],
  })),
  cli: [],
  endpoint: { host: 'master' },
});

const POD_DOMAIN = 'valkey-headless.shop.svc.cluster.local';

const initScript = (replicationUser: string): string => `set -eu
digest() { printf %s "$(cat "/secrets/$1")" | sha256sum | cut -c 1-64; }
mkdir -p /data/conf
date > /data/init.log
rm -f /etc/valkey/users.acl
cat > /etc/valkey/users.acl <<END
user default on #$(digest default) ~* &* +@all
user shop on #$(digest shop) ~* &* +@all -@admin
user copier on #$(digest default) +psync +replconf +ping
END
chmod 400 /etc/valkey/users.acl
exec > /data/conf/valkey.conf
printf '%s\\n' 'port 6379' 'protected-mode no' 'bind * -::*' 'dir /data' 'aclfile /etc/valkey/users.acl'
printf '%s\\n' 'min-replicas-to-write 1' 'min-replicas-max-lag 10' 'replica-read-only no'
[ "\${HOSTNAME##*-}" = 0 ] || cat <<END
replicaof valkey-0.${POD_DOMAIN} 6379
replica-announce-ip $HOSTNAME.${POD_DOMAIN}
masteruser ${replicationUser}
masterauth $(cat /secrets/default)
END`;

/** As in Valkey's chart, the pods are restricted, the probe does not log in, and the Service `valkey-read` has all pods. */
export const valkeyChart =
  (replicationUser: 'default' | 'copier', ...options: string[]): ShapeFactory =>
  async (docker) => {
    const names = [0, 1, 2, 3, 4].map((ordinal) => `valkey-${ordinal}`);
    writeLines(docker, 'init.sh', [initScript(replicationUser)]);
    await docker.shell(`install -d -m 777 secrets ${names.map((name) => `${name}-acl`).join(' ')}
    echo ${PASSWORD} > secrets/default; echo battery-staple > secrets/shop; chmod 644 init.sh secrets/*`);
    const pods = names.map((name) => ({
      name,
      options: [
        ...[`--hostname=${name}`, `--network-alias=${name}.${POD_DOMAIN}`, '--network-alias=valkey-read'],
        ...['--user=999:1000', '--read-only', '--cap-drop=ALL', '--entrypoint=valkey-server'],
        ...[`--volume=${name}:/data`, `--volume=./${name}-acl:/etc/valkey`],
        ...['--volume=./init.sh:/scripts/init.sh:ro', '--volume=./secrets:/secrets:ro', ...options],
      ],
      init: ['sh', '/scripts/init.sh'],
      command: ['/data/conf/valkey.conf'],
      health: ['valkey-cli', 'ping'],
    }));
    return {
      server: 'valkey-server',
      servers: pods.slice(0, 3),
      moreServers: pods.slice(3),
      isOrdered: true,
      cli: LOGIN,
      endpoint: { host: 'valkey-read', username: 'shop', password: 'battery-staple' },
    };
  };

export const statefulSet = valkeyChart('default');

/** All containers and clients share one certificate, which has only the names that applications use. */
export const withTls: ShapeFactory = async (docker) => {
  const create = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2';
  await docker.shell(`install -d -m 755 tls; cd tls
    ${create} -subj /CN=authority -keyout ca.key -out ca.crt
    ${create} -subj /CN=redis -keyout redis.key -out redis.crt -CA ca.crt -CAkey ca.key \\
      -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:store,DNS:store-1
    chmod 644 ca.crt redis.*`);
  const cli = '-p 6380 --tls --cacert /tls/ca.crt --cert /tls/redis.crt --key /tls/redis.key';
  const flags = `--port 0 --tls-port 6380 --tls-replication yes --tls-ca-cert-file /tls/ca.crt
    --tls-cert-file /tls/redis.crt --tls-key-file /tls/redis.key --appendonly yes --appendfsync always
    --replica-read-only no`;
  const servers = ['store-1', 'store-2', 'store-3'].map((name, at) => ({
    name,
    options: [`--volume=${name}:/data`, '--volume=./tls:/tls:ro', '--network-alias=store', OPEN],
    command: ['redis-server', ...flags.split(/\s+/), ...(at === 0 ? [] : ['--replicaof', 'store-1', '6380'])],
    health: ['sh', '-c', `redis-cli ${cli} ping | grep PONG`],
  }));
  const endpoint = { host: 'store', port: 6_380, certificates: join(docker.directory, 'tls') };
  return { server: 'redis-server-8', servers, cli: cli.split(' '), endpoint };
};
