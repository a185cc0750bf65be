import { clientFiles, type TlsConfig } from '../../server/config/security.ts';
import { addressText } from '../../client/address.ts';
import { DEFAULT_PORTS } from '../../server/config/plain-config.ts';
import type { ServerStatus } from '../../server/status/status.ts';
import { shellWord } from '../../base/shell-word.ts';

/** A running server and the ports on which it listens. */
export interface Serving extends Pick<ServerStatus, 'listeners'> {
  readonly host: string;
}

/**
 * The lines of a start-up message that show one command for each protocol that some server offers, and the address of
 * the console. The commands read the key `greeting`, which the caller's own first command writes.
 */
export function firstSteps(servers: readonly Serving[], config: TlsConfig | null): string[] {
  const tls = config && clientFiles(config);
  // curl, etcdctl and redis-cli have the same options for these files.
  const files = Object.entries({ cacert: tls?.ca, cert: tls?.cert, key: tls?.key })
    .map(([option, file]) => (file === undefined ? '' : ` --${option} ${shellWord(file)}`))
    .join('');
  const scheme = tls === null ? 'http' : 'https';
  const offering = (protocol: string) =>
    servers.flatMap(({ host, listeners }) =>
      listeners.filter(({ name }) => name === protocol).map(({ port }) => ({ host, port })),
    );
  const preferring = (protocol: keyof typeof DEFAULT_PORTS) =>
    offering(protocol).find(({ port }) => port === DEFAULT_PORTS[protocol]) ?? offering(protocol)[0];
  const [[http], etcd, redis] = [offering('http'), preferring('etcd'), preferring('redis')];
  const [sentinel] = offering('sentinel');
  const lines = [
    http && `  curl${files} ${shellWord(`${scheme}://${addressText(http)}/v1/keys/greeting`)}`,
    etcd && `  etcdctl${files} --endpoints ${shellWord(`${scheme}://${addressText(etcd)}`)} get greeting`,
    redis &&
      `  redis-cli${tls === null ? '' : ' --tls'}${files}${redis.host === 'localhost' ? '' : ` -h ${redis.host}`} -p ${redis.port} incr visits`,
    sentinel && `A Redis Sentinel is at ${addressText(sentinel)}`,
    http && `The web console is at ${scheme}://${addressText(http)}`,
  ];
  return lines.filter((line) => line !== undefined);
}
