/** The public types for replicated settings: limits that an administrator can change while the cluster runs. */
import type { CallOptions } from './options.ts';

/** A replicated setting and its current value. */
export interface SettingInfo {
  readonly name: string;
  /** The value that is in effect on the responding server. */
  readonly value: number;
  /** Where the value comes from: `set`, the responding server's configuration, or the default. */
  readonly source: 'cluster' | 'configuration' | 'default';
  readonly default: number;
  readonly unit: 'ms' | 'bytes' | 'keys' | 'count';
  /** What the setting limits. */
  readonly description: string;
  /** Only for `redisRequestMemoryBytesMax`: what the smallest member has. With a higher value, one request can exhaust its memory. */
  readonly safeMax?: number;
}

/** Manages the replicated settings. All users can list them, and only an administrator can change them. */
export interface Settings {
  /** Lists the settings with the values that are in effect. */
  list(options?: CallOptions): Promise<SettingInfo[]>;
  /** Changes a setting on all servers. This overrides their configuration. */
  set(name: string, value: number, options?: CallOptions): Promise<void>;
  /** Returns a setting to each server's configured value, or else to its default. */
  reset(name: string, options?: CallOptions): Promise<void>;
}
