import type { ComponentChildren } from 'preact';
import { DatabaseBadge, DatabaseSelect, RedisHint } from '../keys/key-name.tsx';
import { keyOfText, textOfKey } from '../keys/key-text.ts';
import { namedOf, prefixOfDatabase } from '../keys/redis-names.ts';

interface CheckboxProps {
  readonly isChecked: boolean;
  readonly onChange: (isChecked: boolean) => void;
  readonly children: ComponentChildren;
}

export const Checkbox = ({ isChecked, onChange, children }: CheckboxProps) => (
  <label class="checkbox">
    <input
      type="checkbox"
      checked={isChecked}
      onChange={({ currentTarget }) => onChange(currentTarget.checked)}
    />
    <span>{children}</span>
  </label>
);

export interface TypedPrefix {
  /** The prefix as it is typed, or null for all keys. An empty field is invalid, so that it does not match all keys by accident. */
  readonly text: string | null;
  /** The Redis database in which the prefix applies. */
  readonly database?: number | undefined;
}

export function typedOf(prefix: string): TypedPrefix {
  const { key, database } = namedOf(prefix);
  return { text: key === '' ? null : textOfKey(key), database };
}

export const prefixOf = ({ text, database }: TypedPrefix): string =>
  prefixOfDatabase(database) + keyOfText(text ?? '');

interface PrefixInputProps {
  readonly value: TypedPrefix;
  readonly onChange: (value: TypedPrefix) => void;
}

export function PrefixInput({ value, onChange }: PrefixInputProps) {
  const { text, database } = value;
  const choose = (to: number | undefined): void => onChange({ text, database: to });
  return (
    <div class="prefix-input">
      <DatabaseSelect database={database} onChange={choose} />
      <input
        class="input mono"
        aria-label="Key prefix"
        placeholder={text === null ? '' : 'Key prefix'}
        autocomplete="off"
        autocapitalize="none"
        spellcheck={false}
        required
        disabled={text === null}
        value={text ?? ''}
        onInput={({ currentTarget }) => onChange({ text: currentTarget.value, database })}
      />
      <Checkbox
        isChecked={text === null}
        onChange={(isAll) => onChange({ text: isAll ? null : '', database })}
      >
        All keys
      </Checkbox>
      <RedisHint prefix={prefixOf(value)} onChoose={choose} />
    </div>
  );
}

/** Displays a percent-encoded prefix of the store. */
export function Prefix({ prefix }: { readonly prefix: string }) {
  const { key, database } = namedOf(prefix);
  return (
    <span class="key-name">
      {key === '' ? <em>all keys</em> : <bdi class="mono prefix">{textOfKey(key)}</bdi>}
      {database !== undefined && ' '}
      <DatabaseBadge database={database} />
    </span>
  );
}
