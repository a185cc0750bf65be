import { can } from '../api/permissions.ts';
import { partsOf } from './key-filter.ts';
import { textOfKey } from './key-text.ts';
import { namedOf, prefixOfDatabase, titleOfDatabase } from './redis-names.ts';

interface CrumbsProps {
  readonly prefix: string;
  readonly separators: string;
  readonly linkOf: (prefix: string) => string;
  /** True if the page shows only some of the keys with the prefix. */
  readonly isFiltered?: boolean;
}

/** Breadcrumbs from the root to the current folder. */
export function Crumbs({ prefix, separators, linkOf, isFiltered = false }: CrumbsProps) {
  const { key, database } = namedOf(prefix);
  const root = prefixOfDatabase(database);
  const parts = partsOf(key, separators).slice(0, -1);
  const crumbs = [
    ...(database === undefined ? [] : [{ text: titleOfDatabase(database), prefix: root }]),
    ...parts.map((part, at) => ({ text: textOfKey(part), prefix: root + parts.slice(0, at + 1).join('') })),
  ];
  return (
    <nav class="crumbs" aria-label="Folders">
      {[{ text: can('read', '') ? 'All keys' : 'Readable keys', prefix: '' }, ...crumbs].map(
        ({ text, prefix: to }) => (
          <a key={to} href={linkOf(to)} aria-current={to === prefix && !isFiltered ? 'page' : undefined}>
            {text}
          </a>
        ),
      )}
    </nav>
  );
}
