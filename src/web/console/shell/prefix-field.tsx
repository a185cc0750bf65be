import { useState } from 'preact/hooks';
import { Icon } from '../../ui/index.ts';
import { filterOfText, textOfFilter } from '../keys/key-filter.ts';
import { DatabaseSelect } from '../keys/key-name.tsx';
import { keyOfText } from '../keys/key-text.ts';
import { namedOf, prefixOfDatabase } from '../keys/redis-names.ts';
import { enterResults } from './search-key.ts';

interface PrefixFieldProps {
  /** The field's accessible name. */
  readonly label: string;
  /** The percent-encoded prefix in the store. */
  readonly prefix: string;
  /** The pattern after the prefix. If absent, the view has no patterns, and only a final `*` is a wildcard. */
  readonly pattern?: string;
  /** The title of the choice without a Redis database. */
  readonly noDatabase: string;
  readonly onChange: (prefix: string, pattern: string) => void;
}

/** A search field for a key prefix and its Redis database. `/` focuses it, and the down arrow moves to the results. */
export function PrefixField({ label, prefix, pattern, noDatabase, onChange }: PrefixFieldProps) {
  const { key: name, database } = namedOf(prefix);
  const filter = { prefix: name, pattern: pattern ?? '' };
  const parse = (text: string): typeof filter =>
    pattern === undefined ? { prefix: keyOfText(text.replace(/\*$/, '')), pattern: '' } : filterOfText(text);
  const [typed, setTyped] = useState('');
  // Follow changes that did not come from typing in this field.
  const meant = parse(typed);
  const text = meant.prefix === name && meant.pattern === filter.pattern ? typed : textOfFilter(filter);
  return (
    <>
      <DatabaseSelect
        database={database}
        none={noDatabase}
        onChange={(to) => onChange(prefixOfDatabase(to) + name, filter.pattern)}
      />
      <div class="search">
        <Icon name="search" />
        <input
          class="input"
          type="search"
          aria-label={label}
          aria-keyshortcuts="/"
          placeholder={pattern === undefined ? 'Key prefix' : 'Prefix or pattern*'}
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
            const next = parse(value);
            setTyped(value);
            onChange(prefixOfDatabase(database) + next.prefix, next.pattern);
          }}
        />
      </div>
    </>
  );
}
