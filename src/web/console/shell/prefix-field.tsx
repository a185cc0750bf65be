import { useState } from 'preact/hooks';
import { Icon } from '../../ui/index.ts';
import { keyOfText, textOfKey } from '../keys/key-text.ts';
import { enterResults } from './search-key.ts';

interface PrefixFieldProps {
  /** The field's accessible name. */
  readonly label: string;
  /** The percent-encoded prefix. */
  readonly prefix: string;
  readonly onChange: (prefix: string) => void;
}

/** A search field for a key prefix. `/` focuses it, and the down arrow moves to the results. */
export function PrefixField({ label, prefix, onChange }: PrefixFieldProps) {
  const [text, setText] = useState(textOfKey(prefix));
  // Follow prefix changes that did not come from typing in this field.
  if (keyOfText(text) !== prefix) setText(textOfKey(prefix));
  return (
    <div class="search">
      <Icon name="search" />
      <input
        class="input"
        type="search"
        aria-label={label}
        aria-keyshortcuts="/"
        placeholder="Key prefix"
        autocomplete="off"
        autocapitalize="none"
        spellcheck={false}
        value={text}
        onKeyDown={(event) => {
          if (event.key !== 'ArrowDown') return;
          event.preventDefault();
          enterResults();
        }}
        onInput={({ currentTarget: { value } }) => {
          setText(value);
          onChange(keyOfText(value));
        }}
      />
    </div>
  );
}
