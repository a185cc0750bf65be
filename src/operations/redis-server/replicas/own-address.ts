/** The address at which the other servers reach this one. A container usually gets another one whenever it is recreated. */
import { BlockList, isIP } from 'node:net';
import type { NetworkInterfaceInfo } from 'node:os';
import type { ServerEndpoints } from '../../../replication/net/server-address.ts';
import { bindName } from '../../../server/ports/bind-address.ts';
import type { Settings } from '../settings.ts';

type Listening = Pick<Settings, 'bind' | 'port' | 'tls' | 'replication'>;

/** A server without a plain port has no choice, whatever `tls-replication` says. */
export const usesTls = ({ port, tls, replication }: Listening): boolean =>
  tls.port !== 0 && (replication.usesTls || port === 0);

/** `host` is an address of this machine. The configuration takes precedence. */
export function endpointsAt(host: string, settings: Listening): ServerEndpoints {
  const { announcedHost, announcedPort } = settings.replication;
  const port = announcedPort || (usesTls(settings) ? settings.tls.port : settings.port);
  const named = announcedHost || boundHost(host, settings.bind);
  // `localhost` stands for the server's own LogPort.
  return { host: named === 'localhost' ? '127.0.0.1' : named, logPort: port, clients: [`redis:${port}`] };
}

function boundHost(host: string, bind: readonly string[]): string {
  const addresses = bind.map(bindName);
  if (addresses.some((address) => [host, '*', '0.0.0.0', '::*', '::'].includes(address))) return host;
  return addresses.find((address) => !/^(127\.|::1$|localhost$)/.test(address)) ?? addresses[0] ?? host;
}

/** The address that has probably replaced an earlier one, until a connection shows the right one. */
export function successorOf(earlier: string, interfaces: readonly NetworkInterfaceInfo[]): string {
  const family = isIP(earlier) === 6 ? 'IPv6' : 'IPv4';
  const candidates = interfaces.filter((each) => each.family === family && !each.scopeid);
  const isNear = ({ address, cidr }: NetworkInterfaceInfo): boolean => {
    const subnet = new BlockList();
    const type = family === 'IPv6' ? 'ipv6' : 'ipv4';
    subnet.addSubnet(address, Number(cidr?.split('/')[1] ?? 0), type);
    return subnet.check(earlier, type);
  };
  if (candidates.some((each) => each.address === earlier || (each.internal && isNear(each)))) return earlier;
  const external = candidates.filter(({ internal }) => !internal);
  return (external.find(isNear) ?? external[0])?.address ?? earlier;
}
