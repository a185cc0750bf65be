/**
 * Converts a URL and the TLS options to the endpoint of a Redis, or to those of its Sentinels:
 *
 *     redis[s]://[user:password@]host[:port][/database]
 *     redis[s]+sentinel://[user:password@]host[:port][,host[:port]…]/name[/database]
 *
 * The scheme and the credentials always describe Redis. The Sentinels have their own options.
 */
import type { ConnectionOptions } from 'node:tls';
import { invalid, messageOf } from '../../common/errors.ts';
import { readPem } from '../../common/input/files.ts';
import type { RedisOptions } from './options.ts';
import type { RedisEndpoint } from './redis-socket.ts';

export interface RedisUrl {
  /** With `sentinels`, this has no host yet, and its address identifies the master through failovers. */
  readonly endpoint: RedisEndpoint;
  readonly database: number | null;
  readonly sentinels: { readonly name: string; readonly endpoints: readonly RedisEndpoint[] } | null;
}

const URL_PARTS = /^redis(s?)(\+sentinel)?:\/\/(?:([^/?#]*)@)?([^/?#]+)(.*)$/i;

export function parseRedisUrl(text: string, options: RedisOptions): RedisUrl {
  const { isTls, hosts, name, database, username, password } = split(text);
  const { redisCa, redisCert, redisKey, sentinelCa, sentinelCert, sentinelKey, sentinelTls } = options;
  if (!isTls && (redisCa ?? redisCert ?? redisKey) !== undefined)
    throw invalid(
      `--redis-ca, --redis-cert and --redis-key require a rediss${name === null ? '' : '+sentinel'}:// URL`,
    );
  const [first] = hosts as [Host];
  const endpoint: RedisEndpoint = {
    ...first,
    kind: 'Redis',
    tls: isTls ? tlsFiles(redisCa, redisCert, redisKey) : null,
    username,
    password: password || (options.defaultPassword ?? ''),
    timeoutMs: options.timeout,
  };
  const hasSentinelFiles = (sentinelCa ?? sentinelCert ?? sentinelKey) !== undefined;
  if (name === null) {
    if (hasSentinelFiles || (sentinelTls ?? options.sentinelUser) !== undefined)
      throw invalid('the --sentinel options require a URL such as redis+sentinel://host:26379/mymaster');
    return { endpoint, database, sentinels: null };
  }
  if (sentinelTls === 'off' && hasSentinelFiles)
    throw invalid('--sentinel-ca, --sentinel-cert and --sentinel-key conflict with --sentinel-tls off');
  const usesTls = sentinelTls === undefined ? isTls || hasSentinelFiles : sentinelTls === 'on';
  const sentinel = {
    kind: 'Sentinel',
    tls: usesTls ? tlsFiles(sentinelCa ?? redisCa, sentinelCert ?? redisCert, sentinelKey ?? redisKey) : null,
    username: options.sentinelUser ?? '',
    password: options.sentinelPassword ?? '',
    timeoutMs: options.timeout,
  } as const;
  return {
    endpoint: { ...endpoint, host: '', port: 0, address: `${first.address}/${name}` },
    database,
    sentinels: { name, endpoints: hosts.map((host) => Object.assign(host, sentinel)) },
  };
}

type Host = Pick<RedisEndpoint, 'host' | 'port' | 'address'>;

interface Parts extends Pick<RedisEndpoint, 'username' | 'password'> {
  readonly isTls: boolean;
  readonly hosts: readonly Host[];
  /** The master's name in a Sentinel URL. */
  readonly name: string | null;
  readonly database: number | null;
}

/** The message does not repeat the URL, which can contain a password. */
function split(text: string): Parts {
  const [, secure, sentinel, login = '', list = '', path = ''] = URL_PARTS.exec(text.trim()) ?? [];
  const [isValid, name, database] =
    (sentinel === undefined ? /^()\/?(\d+)?(?:#.*)?$/ : /^\/([^/?#]+)(?:\/(\d+)?)?$/).exec(path) ?? [];
  try {
    const hosts = list.split(',').map((host) => hostOf(host, sentinel === undefined ? 6_379 : 26_379));
    const [username = '', ...password] = login.split(':').map(decodeURIComponent);
    if (isValid !== undefined && (sentinel !== undefined || hosts.length === 1))
      return {
        isTls: secure !== '',
        hosts,
        name: name ? decodeURIComponent(name) : null,
        database: database === undefined ? null : Number(database),
        username,
        password: password.join(':'),
      };
  } catch {
    // Reported below.
  }
  throw invalid(
    sentinel === undefined
      ? 'expected a URL such as redis://host:6379 or rediss://user:password@host:6379/0'
      : 'expected a URL such as redis+sentinel://host:26379,host2:26379/mymaster',
  );
}

function hostOf(text: string, defaultPort: number): Host {
  const url = new URL(`redis://${text}`);
  if (url.hostname === '') throw new Error('the host is missing');
  const port = Number(url.port || defaultPort);
  return { host: url.hostname.replace(/^\[|\]$/g, ''), port, address: `${url.hostname}:${port}` };
}

const tlsFiles = (ca?: string, cert?: string, key?: string): ConnectionOptions => ({
  ca: pemOf(ca),
  cert: pemOf(cert),
  key: pemOf(key),
});

function pemOf(file: string | undefined): Buffer | undefined {
  try {
    return file === undefined ? undefined : readPem(file);
  } catch (error) {
    throw invalid(`cannot read ${file}: ${messageOf(error)}`);
  }
}
