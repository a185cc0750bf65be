/** Preloaded into the processes of `kubelet.ts`. Gives them the pod's host name, and replaces DNS with the kubelet's table. */
import dns from 'node:dns';
import { readFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { isIP } from 'node:net';
import os from 'node:os';

const { HOSTNAME: hostname = '', POD_HOSTS: file = '', POD_DOMAIN: domain = '' } = process.env;
const { lookup } = dns;

function lookUpInCluster(name: string, ...rest: unknown[]): void {
  const hosts = JSON.parse(readFileSync(file, 'utf8')) as Readonly<Record<string, string>>;
  const address = isIP(name) === 0 ? (hosts[name] ?? hosts[`${name}.${domain}`]) : name;
  // Looking up an IP address needs no resolver, and calls back in the form that the options ask for.
  if (address !== undefined) return Reflect.apply(lookup, dns, [address, ...rest]) as undefined;
  const error = Object.assign(new Error(`getaddrinfo ENOTFOUND ${name}`), { code: 'ENOTFOUND' });
  setImmediate(rest.at(-1) as (error: Error) => void, error);
}

Object.assign(dns, { lookup: lookUpInCluster });
Object.assign(os, { hostname: () => hostname });
syncBuiltinESMExports();
