/** Checks the hosts that go into certificates, where a mistake would otherwise show only as a failed handshake. */
import { isIPv4, isIPv6 } from 'node:net';
import { domainToASCII } from 'node:url';
import { KvraftError } from '../../common/errors.ts';
import { isLoopback } from '../../base/loopback.ts';

const HOST_NAME = /^(?=.{1,253}$)(?:(?!-)[a-z0-9_-]{1,63}(?<!-)(?:\.(?!$)|$))+$/;

/** Every server's certificate has these, for programs on its own machine. */
export const LOOPBACK_HOSTS: readonly string[] = ['localhost', '127.0.0.1', '::1'];

const MISTAKES: readonly (readonly [form: RegExp, reason: string])[] = [
  [/:\/\//, 'give only the host, not a URL'],
  [/[,\s]/, 'give each host as a separate argument'],
  [/^(?:[^:]*|\[.*\]):\d+$/, 'give the host without a port; the ports are in config.json'],
  [/%/, 'a certificate cannot contain the zone of an IPv6 address'],
  [/\*/, 'a wildcard can only be the first label of an --alt-name'],
  [/^[\d.]+$/, 'this is not an IPv4 address'],
  [/:/, 'this is not an IPv6 address'],
];

const invalid = (text: string, reason: string): KvraftError =>
  new KvraftError('INVALID_ARGUMENT', `invalid host ${JSON.stringify(text)}: ${reason}`);

/** Returns the one spelling of a host name or address. Throws `INVALID_ARGUMENT` for anything else. */
export function checkedHost(text: string): string {
  const bare = text.replace(/^\[(.*)\]$/, '$1');
  if (isIPv4(bare) || (isIPv6(bare) && !bare.includes('%'))) {
    const address = isIPv4(bare) ? bare : new URL(`http://[${bare}]`).hostname.slice(1, -1);
    if (address !== '0.0.0.0' && address !== '::') return address;
    throw invalid(text, 'give the address at which other machines reach the server');
  }
  const [, reason] = MISTAKES.find(([form]) => form.test(text)) ?? [];
  if (reason !== undefined) throw invalid(text, reason);
  // The conversion would cut off a path, instead of failing.
  const name = /[/\\?#]/.test(text) ? '' : domainToASCII(text).replace(/\.$/, '');
  if (HOST_NAME.test(name) && !isIPv4(name)) return name;
  throw invalid(
    text,
    'a host name consists of labels of up to 63 letters, digits and hyphens, separated by dots',
  );
}

/** Like `checkedHost`, but also accepts a wildcard such as `*.example.com`. */
export const checkedAltName = (text: string): string =>
  /^\*\.[^:]*[^\d.:]/.test(text) ? `*.${checkedHost(text.slice(2))}` : checkedHost(text);

/** Throws if a server has a host at which the other machines cannot reach it. */
export function checkReachable(hosts: readonly string[]): void {
  const local = hosts.filter(isLoopback);
  const [first] = local;
  if (first !== undefined && local.length < hosts.length)
    throw invalid(first, 'the servers on other machines cannot reach a loopback address');
}
