/** The settings that are in effect on one server: the cluster's value, or else the configured one, or else the default. */
import {
  FILE_SETTINGS,
  SETTINGS,
  type ChosenSettings,
  type FileSettingName,
  type SettingName,
  type SettingSource,
} from '../../api/settings.ts';
import { limits } from '../../common/limits.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';

/** The settings that protocols apply to requests. They change while the server runs, so read them for each request. */
export interface RequestSettings {
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  /** The limit for an argument of a Redis command. The setting `valueBytesMax` sets it too, but its default is higher. */
  readonly redisValueBytesMax: number;
  /** How long a request can take once it has been received in full. */
  readonly requestTimeoutMs: number;
  /** True if etcd's `Compact` discards history, which affects the clients of all protocols. */
  readonly etcdCompacts: boolean;
}

export const requestSettings = (chosen: ChosenSettings = {}): RequestSettings => ({
  keyBytesMax: chosen.keyBytesMax ?? FILE_SETTINGS.keyBytesMax.default,
  valueBytesMax: chosen.valueBytesMax ?? FILE_SETTINGS.valueBytesMax.default,
  redisValueBytesMax: chosen.valueBytesMax ?? limits.valueBytesCeiling,
  requestTimeoutMs: chosen.requestTimeoutMs ?? FILE_SETTINGS.requestTimeoutMs.default,
  etcdCompacts: (chosen.etcdCompacts ?? FILE_SETTINGS.etcdCompacts.default) === 1,
});

type Machine = Pick<KvStateMachine, 'settings' | 'chosenSettings' | 'historyBytesMax' | 'onSettingsChange'>;

export class EffectiveSettings {
  /** Updated in place. */
  readonly requests: RequestSettings;
  /** Called after `keyBytesMax` or `valueBytesMax` has changed. */
  onSizesChange: () => void = () => undefined;
  readonly #machine: Machine;
  readonly #log: { readonly bytesMax: number } | undefined;
  readonly #configured: ChosenSettings;

  /** Takes over `onSettingsChange` of the machine. */
  constructor(machine: Machine, log?: { readonly bytesMax: number }, configured: ChosenSettings = {}) {
    this.#machine = machine;
    this.#log = log;
    this.#configured = configured;
    this.requests = requestSettings(this.#chosen);
    machine.onSettingsChange = () => this.#update();
  }

  get values(): Readonly<Record<SettingName, number>> {
    const { settings, historyBytesMax } = this.#machine;
    const defaults = Object.entries(FILE_SETTINGS).map(([name, row]) => [name, row.default]);
    return {
      ...settings,
      ...(Object.fromEntries(defaults) as Record<FileSettingName, number>),
      ...this.#chosen,
      historyBytesMax: Math.floor(historyBytesMax),
      logBytesMax: Math.floor(this.#log?.bytesMax ?? FILE_SETTINGS.logBytesMax.default),
    };
  }

  get sources(): Readonly<Record<string, SettingSource>> {
    const sourceOf = (name: string): SettingSource => {
      if (name in this.#machine.chosenSettings) return 'cluster';
      return name in this.#configured ? 'configuration' : 'default';
    };
    return Object.fromEntries(Object.keys(SETTINGS).map((name) => [name, sourceOf(name)]));
  }

  get #chosen(): ChosenSettings {
    return { ...this.#configured, ...this.#machine.chosenSettings };
  }

  #update(): void {
    const { requests } = this;
    const { keyBytesMax, valueBytesMax } = requests;
    Object.assign(requests, requestSettings(this.#chosen));
    if (requests.keyBytesMax !== keyBytesMax || requests.valueBytesMax !== valueBytesMax)
      this.onSizesChange();
  }
}
