import { useState } from 'preact/hooks';
import { Icon } from '../../ui/index.ts';
import { keyOfText, textOfKey } from '../keys/key-text.ts';
import { enterResults } from './search-key.ts';

interface PrefixFieldProps {
  /** What screen readers call it. */
  readonly label: string;
  /** Escaped. */
  readonly prefix: string;
  readonly onChange: (prefix: string) => void;
}

/** Takes what keys begin with. The key `/` leads to it, and the arrow down to what was found. */
export function PrefixField({ label, prefix, onChange }: PrefixFieldProps) {
  const [text, setText] = useState(textOfKey(prefix));
  // Unless it was typed here.
  if (keyOfText(text) !== prefix) setText(textOfKey(prefix));
  return (
    <div class="search">
      <Icon name="search" />
      <input
        class="input"
        type="search"
        aria-label={label}
        aria-keyshortcuts="/"
        placeholder="Keys begin with …"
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
