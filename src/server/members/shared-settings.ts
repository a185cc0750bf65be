import { OLDEST_RELEASE } from '../../common/releases.ts';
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
  // The joining server may be as old as the cluster version, and would refuse a newer setting.
  const sent = CONFIG_SETTINGS.filter(
    ([name, row]) =>
      row.scope !== 'machine' && name in explicit && row.release <= Math.max(clusterRelease, OLDEST_RELEASE),
  );
  return {
    ...Object.fromEntries(sent.map(([name]) => [name, explicit[name]])),
    ...(explicit.tls?.clientCertAuth === true && { tls: { clientCertAuth: true } }),
  };
}
