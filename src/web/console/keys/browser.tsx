import { computed } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import { bytesText, counted, countText, spanText } from '../../ui/figures.ts';
import { Button, Choice, Icon, Notice } from '../../ui/index.ts';
import { isLeaderless, ownState } from '../api/cluster.ts';
import { can, canAny } from '../api/permissions.ts';
import { reconnects, textOfError } from '../api/request.ts';
import { PrefixField } from '../shell/prefix-field.tsx';
import { goTo, linkTo, route, replaceWith } from '../shell/route.ts';
import { DeleteDialog } from './delete-dialog.tsx';
import { ExportDialog } from './export-dialog.tsx';
import { ImportDialog } from './import-dialog.tsx';
import { isFolder, KeyList, type Row } from './key-list.ts';
import { textOfKey } from './key-text.ts';
import { NewKeyDialog } from './new-key-dialog.tsx';
import { ownChanges } from './own-changes.ts';
import { RowList } from './row-list.tsx';

/**
 * Loads the key list for a prefix. The old list stays visible until the new one has loaded, to avoid flicker
 * while typing. With `isSearch`, the text after the folder matches anywhere in a key name.
 */
function useKeyList(prefix: string, by: Separator, isSearch: boolean): KeyList | null {
  const [shown, setShown] = useState<KeyList | null>(null);
  const changes = ownChanges.value;
  const isStale = isLeaderless.value;
  const tries = reconnects.value;
  useEffect(() => {
    const version = ownState.peek()?.version ?? 0;
    const end = folderEnd(prefix, by);
    const list = isSearch
      ? new KeyList(prefix.slice(0, end), '', version, textOfKey(prefix.slice(end)))
      : new KeyList(prefix, by === 'none' ? '' : by, version);
    if (isSearch) setShown(list);
    void list.more().then(() => list.isOpen && setShown(list));
    return () => list.close();
  }, [prefix, by, isSearch, changes, isStale, tries]);
  // Changes by other clients are noticed at the next poll of the cluster state.
  const version = ownState.value?.version ?? 0;
  useEffect(() => shown?.follow(version), [shown, version]);
  return shown;
}

const dialogs = {
  new: NewKeyDialog,
  import: ImportDialog,
  export: ExportDialog,
  delete: DeleteDialog,
} as const;

export function Browser() {
  const { fields } = route.value;
  const { in: prefix = '' } = fields;
  const by = separator.value;
  const isSearch = fields['anywhere'] === 'true';
  const list = useKeyList(prefix, by, isSearch);
  const [open, setOpen] = useState<keyof typeof dialogs | null>(null);
  const Dialog = open === null ? null : dialogs[open];
  return (
    <section class="browser" aria-label="Keys">
      <div class="browser-tools">
        <PrefixField
          label="Filter keys by prefix"
          prefix={prefix}
          onChange={(to) => replaceWith('keys', { ...route.value.fields, in: to, anywhere: undefined })}
        />
        <Button
          icon="add"
          disabled={isLeaderless.value || !canAny('write')}
          title={canAny('write') ? undefined : 'You do not have permission to write keys'}
          onClick={() => setOpen('new')}
        >
          New key
        </Button>
      </div>
      <div class="browser-tools">
        <Crumbs prefix={prefix} by={by} />
        <Choice
          label="Folder separator"
          options={separators}
          value={by}
          onChange={(value) => goTo('keys', { ...fields, by: value === '%2F' ? undefined : value })}
        />
      </div>
      {list !== null && <Rows list={list} parent={prefix.slice(0, folderEnd(prefix, by))} />}
      <div class="browser-end" hidden={isSearch}>
        <Button
          kind="quiet"
          icon="import"
          disabled={isLeaderless.value || !canAny('write')}
          onClick={() => setOpen('import')}
        >
          Import
        </Button>
        <Button kind="quiet" icon="export" onClick={() => setOpen('export')}>
          Export
        </Button>
        <Button
          kind="quiet"
          icon="delete"
          disabled={isLeaderless.value || !can('write', prefix)}
          title={can('write', prefix) ? undefined : 'You do not have permission to delete all of these keys'}
          onClick={() => setOpen('delete')}
        >
          Delete all
        </Button>
      </div>
      {Dialog !== null && <Dialog prefix={prefix} onClose={() => setOpen(null)} />}
    </section>
  );
}

/** Breadcrumbs from the root to the current folder. */
function Crumbs({ prefix, by }: { readonly prefix: string; readonly by: Separator }) {
  const { fields } = route.value;
  const parts = by === 'none' ? [] : prefix.slice(0, folderEnd(prefix, by)).split(by).slice(0, -1);
  const crumbs = parts.map((part, at) => ({
    text: textOfKey(`${part}${by}`),
    prefix: parts
      .slice(0, at + 1)
      .map((part) => `${part}${by}`)
      .join(''),
  }));
  return (
    <nav class="crumbs" aria-label="Folders">
      {[{ text: can('read', '') ? 'All keys' : 'Readable keys', prefix: '' }, ...crumbs].map(
        ({ text, prefix: to }) => (
          <a
            key={to}
            href={linkTo('keys', { ...fields, in: to, key: undefined, anywhere: undefined })}
            aria-current={to === prefix ? 'page' : undefined}
          >
            {text}
          </a>
        ),
      )}
    </nav>
  );
}

/** Offers to search for the typed text as a substring instead of a prefix. */
function SearchButton({ parent }: { readonly parent: string }) {
  const { fields } = route.value;
  const { in: prefix = '', anywhere } = fields;
  if (prefix === parent || anywhere === 'true') return null;
  return (
    <Button kind="quiet" onClick={() => replaceWith('keys', { ...fields, anywhere: 'true' })}>
      Search anywhere in key names
    </Button>
  );
}

/** The empty state of the key list. */
function Nothing({ list, parent }: { readonly list: KeyList; readonly parent: string }) {
  const { in: prefix, anywhere } = route.value.fields;
  const text = (): string => {
    if (anywhere === 'true')
      return list.isWhole.value
        ? 'No key names contain this text.'
        : `Searching: ${counted(list.looked.value, 'key')} scanned …`;
    if (!can('read', prefix ?? '')) return 'No matching keys that you have permission to read.';
    return prefix === undefined ? 'There are no keys yet.' : 'No keys match this prefix.';
  };
  return (
    <div class="browser-empty quiet">
      <p role="status">{text()}</p>
      <SearchButton parent={parent} />
    </div>
  );
}

function Rows({ list, parent }: { readonly list: KeyList; readonly parent: string }) {
  const { fields } = route.value;
  const { rows } = list;
  const count = rows.length;
  const fault = list.fault.value;
  if (fault !== null && count === 0) {
    return (
      <div class="browser-empty">
        <Notice tone="bad">{textOfError(fault)}</Notice>
        <Button onClick={() => void list.more()}>Retry</Button>
      </div>
    );
  }
  if (count === 0) return <Nothing list={list} parent={parent} />;
  const isSearch = fields['anywhere'] === 'true';
  const more = isSearch ? ` so far (${countText(list.looked.value)} scanned)` : ' so far; scroll for more';
  return (
    <>
      <RowList
        label="Keys and folders"
        count={count}
        onEnd={() => void list.more()}
        row={(at, link) => {
          const row = rows[at];
          return row === undefined ? null : <RowLink row={row} parent={parent} link={link} />;
        }}
      />
      <div class="browser-count quiet">
        <span role="status">
          {counted(count, 'entry', 'entries')}
          {list.isWhole.value ? '' : more}
          {list.isStale.value ? ' (may be stale)' : ''}
          {list.isOutdated.value && (
            <>
              . The list may be out of date.{' '}
              <Button kind="quiet" onClick={() => void list.refresh()}>
                Refresh
              </Button>
            </>
          )}
        </span>{' '}
        <SearchButton parent={parent} />
      </div>
    </>
  );
}

function RowLink({
  row,
  parent,
  link,
}: {
  readonly row: Row;
  readonly parent: string;
  readonly link: object;
}) {
  const { fields } = route.value;
  if (isFolder(row)) {
    return (
      <a {...link} class="row" href={linkTo('keys', { ...fields, in: row.prefix, key: undefined })}>
        <Icon name="folder" />
        <span class="row-name mono">{textOfKey(row.prefix.slice(parent.length))}</span>
      </a>
    );
  }
  const { key, bytes, ttl, collection } = row;
  return (
    <a
      {...link}
      class="row"
      href={linkTo('keys', { ...fields, key })}
      aria-current={key === fields['key'] ? 'true' : undefined}
    >
      <Icon name="key" />
      <span class="row-name mono">{textOfKey(key === parent ? key : key.slice(parent.length))}</span>
      {ttl !== null && (
        <span class="row-more" title="Time to live">
          <Icon name="clock" size={12} /> {spanText(ttl * 1_000)}
        </span>
      )}
      <span class="row-more">{collection ?? bytesText(bytes)}</span>
    </a>
  );
}

/** The folder separators, as encoded in the URL. */
const separators = [
  { value: '%2F', title: '/' },
  { value: '%3A', title: ':' },
  { value: 'none', title: 'None' },
] as const;

type Separator = (typeof separators)[number]['value'];

/** The separator that the user has chosen. */
const separator = computed<Separator>(
  () => separators.find(({ value }) => value === route.value.fields['by'])?.value ?? '%2F',
);

/** The length of the folder part of a prefix. In `app/us`, the folder ends after the slash. */
const folderEnd = (prefix: string, by: Separator): number => {
  const last = by === 'none' ? -1 : prefix.lastIndexOf(by);
  return last === -1 ? 0 : last + by.length;
};
