import type { ComponentChildren } from 'preact';
import { keyOfText, textOfKey } from '../keys/key-text.ts';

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

/** A prefix as it is typed, or null for all keys. An empty field is invalid, so that it does not match all keys by accident. */
export type TypedPrefix = string | null;

export const typedOf = (prefix: string): TypedPrefix => (prefix === '' ? null : textOfKey(prefix));

export const prefixOf = (typed: TypedPrefix): string => (typed === null ? '' : keyOfText(typed));

interface PrefixInputProps {
  readonly value: TypedPrefix;
  readonly onChange: (value: TypedPrefix) => void;
}

export const PrefixInput = ({ value, onChange }: PrefixInputProps) => (
  <div class="prefix-input">
    <input
      class="input mono"
      aria-label="Key prefix"
      placeholder={value === null ? '' : 'Key prefix'}
      autocomplete="off"
      autocapitalize="none"
      spellcheck={false}
      required
      disabled={value === null}
      value={value ?? ''}
      onInput={({ currentTarget }) => onChange(currentTarget.value)}
    />
    <Checkbox isChecked={value === null} onChange={(isAll) => onChange(isAll ? null : '')}>
      All keys
    </Checkbox>
  </div>
);

/** Displays a percent-encoded prefix. */
export const Prefix = ({ prefix }: { readonly prefix: string }) =>
  prefix === '' ? <em>all keys</em> : <bdi class="mono prefix">{textOfKey(prefix)}</bdi>;
