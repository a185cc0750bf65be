/** The public types for replicated settings: limits that an administrator can change while the cluster runs. */
import type { CallOptions } from './options.ts';

/** A replicated setting and its current value. */
export interface SettingInfo {
  readonly name: string;
  readonly value: number;
  readonly default: number;
  readonly unit: 'ms' | 'bytes' | 'keys' | 'count';
  /** What the setting limits. */
  readonly description: string;
}

/** Manages the replicated settings. All users can list them, and only an administrator can change them. */
export interface Settings {
  /** Lists the settings with the values that are in effect. */
  list(options?: CallOptions): Promise<SettingInfo[]>;
  /** Changes a setting on all servers. */
  set(name: string, value: number, options?: CallOptions): Promise<void>;
  /** Restores the default of a setting. */
  reset(name: string, options?: CallOptions): Promise<void>;
}
