/** The replicated settings (`api/settings.ts`) in the replicated state. Only those that an administrator has set are stored, as JSON. */
import {
  AUTOMATIC,
  DEFAULT_SETTINGS,
  isSettingChanges,
  type ChosenSettings,
  type SettingChanges,
  type SettingValues,
} from '../../api/settings.ts';
import type { StateKey, StateStorage } from '../../storage/store/store.ts';
import { MemberMemory } from './member-memory.ts';
import { MetadataEntry, metadataKey } from '../format/metadata.ts';
import type { StateHash } from '../format/state-hash.ts';

export const REPLICATED_SETTINGS_KEY: StateKey = metadataKey('settings');

export class Settings {
  /** Called when `chosen` may have changed. */
  onChange: () => void = () => undefined;
  readonly memberMemory: MemberMemory;
  readonly #stored: MetadataEntry<ChosenSettings>;
  #values = DEFAULT_SETTINGS;

  constructor(storage: StateStorage, hash: StateHash, ownMemoryBytes: number) {
    this.memberMemory = new MemberMemory(storage, hash, ownMemoryBytes);
    this.#stored = new MetadataEntry(storage, hash, 'settings');
  }

  /** The values that are in effect, of the settings that are the same on all servers. */
  get values(): SettingValues {
    return this.#values;
  }

  load(): void {
    this.#stored.load();
    this.memberMemory.load();
    this.#derive();
    this.onChange();
  }

  /** The settings that an administrator has set. */
  get chosen(): ChosenSettings {
    return this.#stored.value ?? {};
  }

  /** See `MemberMemory.set`. */
  noteMemory(server: number, bytes: number): void {
    this.memberMemory.set(server, bytes);
    this.#derive();
  }

  change(changes: SettingChanges): void {
    const entries = Object.entries({ ...this.#stored.value, ...changes }).filter(
      ([, value]) => value !== null,
    );
    this.#stored.value = Object.fromEntries(entries.toSorted(([a], [b]) => (a < b ? -1 : 1)));
    this.#derive();
    this.onChange();
  }

  /** Takes the settings of a backup, except those that have been set in this cluster, and one that would open it without a login. */
  restore(saved: SettingChanges): void {
    this.change({ ...saved, anonymousClients: null, ...this.#stored.value });
  }

  #derive(): void {
    const redisRequestMemoryBytesMax = Math.min(this.memberMemory.smallestBytes, AUTOMATIC);
    this.#values = { ...DEFAULT_SETTINGS, redisRequestMemoryBytesMax, ...this.#stored.value };
  }
}

/** Decodes the entry of a backup, which is untrusted. Returns null if it is invalid. */
export function savedSettings(bytes: Uint8Array): SettingChanges | null {
  try {
    const value: unknown = JSON.parse(Buffer.from(bytes).toString('latin1'));
    return isSettingChanges(value) ? value : null;
  } catch {
    return null;
  }
}
