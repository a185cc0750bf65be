import type { ChosenSettings } from '../../api/settings.ts';
import type { ClusterConfig } from '../config/config.ts';
import { CONFIG_SETTINGS } from '../config/settings.ts';

/** Settings by name. Null stands for a default that no explicit value equals, because it depends on the machine or the protocol. */
export type ConfiguredSettings = Readonly<Record<string, number | string | boolean | null>>;

/** The settings that all servers should agree on, and that this server takes from its configuration because the cluster has not set them. */
export function configuredSettings(config: ClusterConfig, chosen: ChosenSettings): ConfiguredSettings {
  const compared = CONFIG_SETTINGS.filter(
    ([name, { scope }]) => scope === 'shared' || (scope === 'replicable' && !(name in chosen)),
  );
  const values = compared.map(([name, row]) => [
    name,
    config.explicit[name] ?? (typeof row.default === 'function' ? null : row.default),
  ]);
  return Object.fromEntries(values) as ConfiguredSettings;
}
