/** The types of the settings in `settings.ts`. Each has a parser, and describes the values that it accepts for the manual and the Helm chart. */
import type { MemoryBudget } from '../host/memory-budget.ts';
import type { ConfigFields } from './fields.ts';

export type Accepted =
  | { readonly kind: 'flag' | 'other' }
  | { readonly kind: 'integer' | 'milliseconds' | 'bytes'; readonly min: number; readonly max: number }
  | { readonly kind: 'choice'; readonly choices: readonly string[] }
  | { readonly kind: 'word'; readonly pattern: RegExp }
  | { readonly kind: 'words'; readonly itemsMax: number };

/** A function stands for a default that no explicit value can replace, because it depends on the machine or the protocol. */
type DefaultOf<Value> = Value | ((memory: MemoryBudget) => Value);

export interface SettingType<Value, Default = Value> {
  readonly accepts: Accepted;
  readonly default: DefaultOf<Default>;
  /** Returns undefined if the setting is absent, and otherwise a value that a file of any release with this setting can contain. */
  readonly read: (fields: ConfigFields, name: string) => Value | undefined;
}

export const flag = (byDefault: boolean): SettingType<boolean> => ({
  accepts: { kind: 'flag' },
  default: byDefault,
  read: (fields, name) => fields.flag(name),
});

const numeric =
  (kind: 'integer' | 'milliseconds' | 'bytes') =>
  (min: number, max: number, byDefault: DefaultOf<number>): SettingType<number> => ({
    accepts: { kind, min, max },
    default: byDefault,
    read: (fields, name) => fields[kind](name, min, max),
  });

export const integer = numeric('integer');
export const milliseconds = numeric('milliseconds');
export const bytes = numeric('bytes');

export const choice = <const Choice extends string>(
  choices: readonly Choice[],
  byDefault: NoInfer<Choice>,
): SettingType<Choice> => ({
  accepts: { kind: 'choice', choices },
  default: byDefault,
  read: (fields, name) => fields.choice(name, choices),
});

/** A string that matches `pattern`. `rule` explains the pattern in errors. */
export const word = (pattern: RegExp, rule: string, byDefault: string): SettingType<string> => ({
  accepts: { kind: 'word', pattern },
  default: byDefault,
  read(fields, name) {
    const text = fields.word(name);
    if (text === undefined || pattern.test(text)) return text;
    throw fields.fault(name, `${rule}, got ${JSON.stringify(text)}`);
  },
});

export const words = (itemsMax: number): SettingType<readonly string[]> => ({
  accepts: { kind: 'words', itemsMax },
  default: [],
  read: (fields, name) => fields.words(name, itemsMax),
});

/** A setting with its own parser. It is null by default. */
export const optional = <Value>(read: SettingType<Value>['read']): SettingType<Value, null> => ({
  accepts: { kind: 'other' },
  default: null,
  read,
});

export const host = optional((fields, name) => fields.host(name));
export const text = optional((fields, name) => fields.text(name));
export const path = optional((fields, name) => fields.absolutePath(name));
