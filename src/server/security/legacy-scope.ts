import { lookup } from 'node:dns/promises';
import { isLoopback } from '../../base/loopback.ts';
import type { LegacyAccessInput } from '../config/input.ts';
import type { LegacyScope } from '../service/access/legacy-clients.ts';

/**
 * Resolves the names in `legacyAccess`. Clients that could come from the network can also use this server's `host`, so that they can
 * follow the leader. A name that does not resolve admits nobody, which `kvraft status` then shows for each client.
 */
export async function legacyScopeOf(
  { protocols = [], plaintext = false, addresses }: LegacyAccessInput,
  host: string,
): Promise<LegacyScope> {
  if (addresses === undefined) return { protocols, plaintext, addresses: null };
  const names = addresses.every(isLoopback) ? addresses : [...addresses, host];
  const found = await Promise.all(names.map((name) => lookup(name, { all: true }).catch(() => [])));
  return { protocols, plaintext, addresses: found.flat().map(({ address }) => address) };
}
