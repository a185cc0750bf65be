import { lookup } from 'node:dns/promises';
import type { LegacyAccessInput } from '../config/input.ts';
import type { LegacyScope } from '../service/access/legacy-clients.ts';

/** The addresses of these hosts. A name that does not resolve has none. */
export async function addressesOf(hosts: readonly string[]): Promise<string[]> {
  const found = await Promise.all(hosts.map((host) => lookup(host, { all: true }).catch(() => [])));
  return found.flat().map(({ address }) => address);
}

/** Resolves the names in `legacyAccess`, for the server at `host`. */
export async function legacyScopeOf(
  { protocols = [], plaintext = false, addresses, hostname = false }: LegacyAccessInput,
  host: string,
): Promise<LegacyScope> {
  if (addresses === undefined) return { protocols, plaintext, addresses: null };
  return { protocols, plaintext, addresses: await addressesOf(hostname ? [...addresses, host] : addresses) };
}
