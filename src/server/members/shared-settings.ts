import { isDeepStrictEqual } from 'node:util';
import type { ClusterConfig } from '../config/config.ts';
import type { ConfigInput, TlsInput } from '../config/input.ts';
import { CONFIG_SETTINGS } from '../config/settings.ts';

/** The configuration sent to a joining server. It omits the TLS files and mode, which are local to each machine. */
export type JoinConfig = Omit<ConfigInput, 'tls'> & { readonly tls?: Pick<TlsInput, 'clientCertAuth'> };

/** The explicit settings that apply to the whole cluster rather than to one machine. A joining server fills in its own defaults. */
export function sharedSettings(
  { explicit }: ClusterConfig,
  clusterRelease: number,
): Omit<JoinConfig, 'servers'> {
  const sent = CONFIG_SETTINGS.filter(([name, row]) => {
    if (row.scope === 'machine' || !(name in explicit)) return false;
    // The joining server may be as old as the cluster version. It would refuse a newer setting, although it behaves like its default.
    if (row.release <= clusterRelease) return true;
    // Such a server has no protected mode, and the upgrade asks operators to set this while it still runs.
    return name !== 'protectedMode' && !isDeepStrictEqual(explicit[name], row.default);
  });
  return {
    ...Object.fromEntries(sent.map(([name]) => [name, explicit[name]])),
    ...(explicit.tls?.clientCertAuth === true && { tls: { clientCertAuth: true } }),
  };
}
