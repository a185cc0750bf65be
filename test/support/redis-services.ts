/** Redis services in the shapes that public Compose files and manifests have, and a stand-in for the images that they name. */
import { dirname } from 'node:path';
import { baseImage, type ImageStore } from './image.ts';
import { programFile, type ProgramName } from './programs.ts';

export const PASSWORD = 'pa$$ word';

export interface RedisService {
  /** The program that the service's own image contains. */
  readonly server: ProgramName;
  /** Options of `docker run`. */
  readonly options: readonly string[];
  readonly command: readonly string[];
  /** A shell script that creates the mounted files on the host. */
  readonly prepare?: string;
  /** A shell command. */
  readonly health: string;
  /** The options with which `redis-cli` connects. */
  readonly client?: readonly string[];
  /** The user of the server's process, if it is not 999. */
  readonly uid?: number;
}

const VOLUME = '--volume=redis:/data';
const LOGIN = ['--no-auth-warning', '-a', PASSWORD];
const PING = 'redis-cli ping | grep PONG';

export const redisServices = {
  'no command, as in Paperless and Superset': {
    server: 'redis-server-8',
    options: [VOLUME],
    command: [],
    health: PING,
  },
  'bare flags with a password, as in Langfuse': {
    server: 'redis-server',
    options: [VOLUME],
    command: ['--requirepass', PASSWORD, '--maxmemory-policy', 'noeviction'],
    health: 'redis-cli ping',
    client: LOGIN,
  },
  'a shell that runs the server as root, as in NetBox': {
    server: 'valkey-server',
    options: [VOLUME, `--env=REDIS_PASSWORD=${PASSWORD}`],
    command: ['sh', '-c', 'valkey-server --appendonly yes --requirepass "$REDIS_PASSWORD"'],
    health: '[ "$(valkey-cli --pass "$REDIS_PASSWORD" ping)" = PONG ]',
    client: LOGIN,
  },
  'a mounted redis.conf, as in Sentry': {
    server: 'redis-server-6',
    prepare: `printf '%s\\n' '# A queue.' 'maxmemory 0' 'maxmemory-policy volatile-lru' 'appendonly yes' > redis.conf`,
    options: [VOLUME, '--volume=./redis.conf:/usr/local/etc/redis/redis.conf:ro'],
    command: ['redis-server', '/usr/local/etc/redis/redis.conf'],
    health: PING,
  },
  'a restricted pod, as in Argo CD': {
    server: 'redis-server',
    prepare: 'install -d -m 777 empty-dir',
    options: ['--volume=./empty-dir:/data', '--user=999', '--read-only', '--cap-drop=ALL'],
    command: ['--save', '', '--appendonly', 'no', '--requirepass hunter2'],
    health: 'REDISCLI_AUTH=hunter2 redis-cli ping | grep PONG',
    client: ['--no-auth-warning', '-a', 'hunter2'],
  },
  'a directory of the host that Docker creates, as in Mastodon': {
    server: 'redis-server',
    options: ['--volume=./redis:/data'],
    command: [],
    health: 'redis-cli ping',
  },
  "the host's user and a variable with flags, as in rootless Immich": {
    server: 'valkey-server',
    prepare: 'install -d -o 1000 -g 1000 -m 700 redis',
    options: [
      ...['--volume=./redis:/data', '--user=1000:1000', '--cap-drop=NET_RAW'],
      '--env=VALKEY_EXTRA_FLAGS=--port 6380 --appendonly yes',
    ],
    command: [],
    health: 'redis-cli -p 6380 ping || exit 1',
    client: ['-p', '6380'],
    uid: 1_000,
  },
  'few capabilities and a health check that writes, as in SearXNG and n8n': {
    server: 'valkey-server',
    options: [VOLUME, '--cap-drop=ALL', '--cap-add=SETUID', '--cap-add=SETGID', '--cap-add=DAC_OVERRIDE'],
    command: ['valkey-server', '--save', '30', '1', '--loglevel', 'warning'],
    health: 'valkey-cli --raw incr ping | grep -x "[0-9]*"',
  },
  'a start script and a named user, as in Nextcloud': {
    server: 'redis-server-8',
    prepare: `printf '%s\\n' '#!/bin/sh' 'exec docker-entrypoint.sh --requirepass "$(cat /run/secrets/redis)"' > start.sh
      chmod 755 start.sh; echo '${PASSWORD}' > secret; chmod 644 secret`,
    options: [
      ...[VOLUME, '--volume=./start.sh:/start.sh:ro', '--volume=./secret:/run/secrets/redis:ro'],
      ...['--user=redis', '--read-only', '--entrypoint=/start.sh'],
    ],
    command: [],
    health: `redis-cli -a "$(cat /run/secrets/redis)" ping | grep PONG`,
    client: LOGIN,
  },
  "the server as the entry point, with root's configuration, as in Kubernetes manifests": {
    server: 'redis-server',
    prepare: `umask 077; mkdir config; printf '%s\\n' 'requirepass "${PASSWORD}"' 'dir /data' 'appendonly yes' > config/redis.conf`,
    options: ['--volume=./claim:/data', '--volume=./config:/config:ro', '--entrypoint=redis-server'],
    command: ['/config/redis.conf', '--notify-keyspace-events', 'Ex'],
    health: `redis-cli -a '${PASSWORD}' ping | grep PONG`,
    client: LOGIN,
  },
} satisfies Record<string, RedisService>;

/** Behaves like the entry points of `redis` and `valkey/valkey`: only a server that it starts itself loses root. */
const ENTRY_POINT = `#!/bin/sh -e
umask 077
case $1 in -* | *.conf) set -- redis-server "$@" ;; esac
case $(id -u):$1 in 0:redis-server | 0:valkey-server)
  find . ! -uid 999 -exec chown 999 {} +
  set -- setpriv --reuid=999 --regid=999 --clear-groups "$@"
esac
exec "$@" $VALKEY_EXTRA_FLAGS
`;

const ORIGINAL = `FROM ${baseImage}
RUN useradd --system --uid 999 redis && install --directory --owner=999 --group=999 /data
COPY docker-entrypoint.sh /usr/local/bin/
ENV PATH=/opt/server/bin:$PATH
VOLUME /data
WORKDIR /data
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]`;

export const buildOriginal = (store: ImageStore): Promise<void> =>
  store.derive('original', ORIGINAL, { 'docker-entrypoint.sh': ENTRY_POINT });

/** The arguments of `docker run` that stand for the service's own image. A mount supplies the real server. */
export const originalOf = ({ server }: Pick<RedisService, 'server'>): string[] => [
  `--volume=${dirname(dirname(programFile(server)))}:/opt/server:ro`,
  'original',
];
