/** Preloaded into the processes of `kubelet.ts`. Gives them the pod's host name, and address, and replaces DNS with the kubelet's table. */
import dns from 'node:dns';
import { readFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { isIP, Server, type ListenOptions } from 'node:net';
import os from 'node:os';

const {
  HOSTNAME: hostname = '',
  POD_HOSTS: file = '',
  POD_DOMAIN: domain = '',
  POD_ADDRESS: ip = '',
} = process.env;
const { lookup } = dns;

function lookUpInCluster(name: string, ...rest: unknown[]): void {
  const hosts = { ...(JSON.parse(readFileSync(file, 'utf8')) as Record<string, string>), [hostname]: ip };
  const address = isIP(name) === 0 ? (hosts[name] ?? hosts[`${name}.${domain}`]) : name;
  // Looking up an IP address needs no resolver, and calls back in the form that the options ask for.
  if (address !== undefined) return Reflect.apply(lookup, dns, [address, ...rest]) as undefined;
  const error = Object.assign(new Error(`getaddrinfo ENOTFOUND ${name}`), { code: 'ENOTFOUND' });
  setImmediate(rest.at(-1) as (error: Error) => void, error);
}

/** All pods share the machine's addresses, so a wildcard stands for the pod's own, which has no IPv6. */
const listen = Reflect.get(Server.prototype, 'listen') as (...args: unknown[]) => Server;
function listenInPod(this: Server, options: ListenOptions | null, ...rest: unknown[]): Server {
  if (options?.host !== '::')
    return listen.call(this, options?.host === '0.0.0.0' ? { ...options, host: ip } : options, ...rest);
  setImmediate(() => this.emit('error', Object.assign(new Error('no IPv6'), { code: 'EAFNOSUPPORT' })));
  return this;
}

Object.assign(Server.prototype, { listen: listenInPod });
Object.assign(dns, { lookup: lookUpInCluster });
Object.assign(os, { hostname: () => hostname });
syncBuiltinESMExports();
