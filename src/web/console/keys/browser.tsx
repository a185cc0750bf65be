import type { FunctionComponent } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { bytesText, counted, countText, spanText } from '../../ui/figures.ts';
import { Button, Choice, Icon, Notice } from '../../ui/index.ts';
import { isLeaderless, ownState } from '../api/cluster.ts';
import { can, canAny } from '../api/permissions.ts';
import { reconnects, textOfError } from '../api/request.ts';
import { PrefixField } from '../shell/prefix-field.tsx';
import { goTo, linkTo, route, replaceWith } from '../shell/route.ts';
import { Crumbs } from './crumbs.tsx';
import { DeleteDialog } from './delete-dialog.tsx';
import { ExportDialog } from './export-dialog.tsx';
import { FolderCount } from './folder-count.tsx';
import { ImportDialog } from './import-dialog.tsx';
import { partsOf } from './key-filter.ts';
import { KeyList, type FolderRow, type KeyRow, type Listing, type ListQuery } from './key-list.ts';
import { DatabaseBadge } from './key-name.tsx';
import { textOfKey } from './key-text.ts';
import { NewKeyDialog, type KeysDialogProps } from './new-key-dialog.tsx';
import { ownChanges } from './own-changes.ts';
import { QueueSummary } from './queue-summary.tsx';
import { namedOf, prefixOfDatabase, titleOfDatabase } from './redis-names.ts';
import { RowList } from './row-list.tsx';

/** Loads the key list. The old list stays visible until the new one has loaded, to avoid flicker while typing. */
function useKeyList({ prefix, separators, pattern }: ListQuery): KeyList | null {
  const [shown, setShown] = useState<KeyList | null>(null);
  const changes = ownChanges.value;
  const isStale = isLeaderless.value;
  const tries = reconnects.value;
  useEffect(() => {
    const list = new KeyList({ prefix, separators, pattern }, ownState.peek()?.version ?? 0);
    // A search shows its progress, because it can take a long time.
    if (pattern !== '') setShown(list);
    void list.more().then(() => list.signal.aborted || setShown(list));
    return () => list.close();
  }, [prefix, separators, pattern, changes, isStale, tries]);
  // Changes by other clients are noticed at the next poll of the cluster state.
  const version = ownState.value?.version ?? 0;
  useEffect(() => shown?.follow(version), [shown, version]);
  return shown;
}

type DialogType = FunctionComponent<KeysDialogProps>;

export function Browser() {
  const { fields } = route.value;
  const { in: prefix = '', match: pattern = '' } = fields;
  const by = choices.find(({ value }) => value === fields['by'])?.value ?? choices[0].value;
  const separators = by === 'none' ? '' : by;
  const isSearch = pattern !== '';
  const list = useKeyList({ prefix, separators: isSearch ? '' : separators, pattern });
  // A dialog keeps its prefix, because the browser's Back button can change the route behind it.
  const [open, setOpen] = useState<{ readonly Dialog: DialogType; readonly prefix: string } | null>(null);
  const show = (Dialog: DialogType) => () => setOpen({ Dialog, prefix });
  const databases = list === null ? [] : databasesIn(list.listing.value);
  // A new key among Redis keys is meant for Redis clients too.
  const newKeyPrefix = prefixOfDatabase(databases[0]) + prefix;
  return (
    <section class="browser" aria-label="Keys">
      <div class="browser-tools is-search">
        <PrefixField
          label="Filter keys by prefix"
          prefix={prefix}
          pattern={pattern}
          noDatabase="All keys"
          onChange={(to, match) => replaceWith('keys', { ...route.value.fields, in: to, match })}
        />
        <Button
          icon="add"
          disabled={isLeaderless.value || !canAny('write')}
          title={canAny('write') ? undefined : 'You do not have permission to write keys'}
          onClick={() => setOpen({ Dialog: NewKeyDialog, prefix: newKeyPrefix })}
        >
          New key
        </Button>
      </div>
      <div class="browser-tools">
        <Crumbs
          prefix={prefix}
          separators={separators}
          isFiltered={isSearch}
          linkOf={(to) => linkTo('keys', { ...fields, in: to, key: undefined, match: undefined })}
        />
        <Choice
          label="Folder separator"
          options={choices}
          value={by}
          onChange={(value) =>
            goTo('keys', { ...fields, by: value === choices[0].value ? undefined : value })
          }
        />
      </div>
      {!isSearch &&
        [prefix, ...databases.map((database) => prefixOfDatabase(database) + prefix)].map((each) => (
          <QueueSummary key={each} prefix={each} />
        ))}
      {list !== null && <Rows list={list} parent={folderOf(list.query.prefix, separators)} />}
      {databases.length > 0 && <DatabaseLinks databases={databases} prefix={prefix} />}
      {/* These act on one prefix of the store, which is not what such a list shows. */}
      <div class="browser-end" hidden={isSearch || databases.length > 0}>
        <Button
          kind="quiet"
          icon="import"
          disabled={isLeaderless.value || !canAny('write')}
          onClick={show(ImportDialog)}
        >
          Import
        </Button>
        <Button kind="quiet" icon="export" onClick={show(ExportDialog)}>
          Export
        </Button>
        <Button
          kind="quiet"
          icon="delete"
          disabled={isLeaderless.value || !can('write', prefix)}
          title={can('write', prefix) ? undefined : 'You do not have permission to delete all of these keys'}
          onClick={show(DeleteDialog)}
        >
          Delete all
        </Button>
      </div>
      {open !== null && <open.Dialog prefix={open.prefix} onClose={() => setOpen(null)} />}
    </section>
  );
}

/** The Redis databases of the rows that match by their Redis name. */
const databasesIn = ({ databases = [], folders, keys }: Listing): number[] =>
  databases.filter((wanted) =>
    [folders, keys].some((rows) => rows.some(({ database }) => database === wanted)),
  );

const DatabaseLinks = ({
  databases,
  prefix,
}: {
  readonly databases: readonly number[];
  readonly prefix: string;
}) => (
  <p class="browser-databases quiet">
    To export or delete these keys, open{' '}
    {databases.map((database, at) => (
      <>
        {at > 0 && ' or '}
        <a
          href={linkTo('keys', {
            ...route.value.fields,
            in: prefixOfDatabase(database) + prefix,
            match: undefined,
          })}
        >
          {titleOfDatabase(database)}
        </a>
      </>
    ))}
    .
  </p>
);

/** Offers to search for the text after the last slash as a substring instead of a prefix. */
function SearchButton({ query: { prefix, pattern } }: { readonly query: ListQuery }) {
  const parent = folderOf(prefix, '%2F');
  if (prefix === parent || pattern !== '') return null;
  const match = `*${prefix.slice(parent.length).replaceAll('*', '%2A')}*`;
  return (
    <Button kind="quiet" onClick={() => replaceWith('keys', { ...route.value.fields, in: parent, match })}>
      Search anywhere in key names
    </Button>
  );
}

/** The empty state of the key list. */
function Nothing({ list }: { readonly list: KeyList }) {
  const { prefix, pattern } = list.query;
  const { keysNext, scanned } = list.listing.value;
  const text = (): string => {
    if (keysNext !== null) return `Searching: ${counted(scanned, 'key')} scanned …`;
    if (!can('read', prefix)) return 'No matching keys that you have permission to read.';
    if (pattern !== '') return 'No keys match this pattern.';
    return prefix === '' ? 'There are no keys yet.' : 'No keys match this prefix.';
  };
  return (
    <div class="browser-empty quiet">
      <p role="status">{text()}</p>
      <SearchButton query={list.query} />
    </div>
  );
}

function Rows({ list, parent }: { readonly list: KeyList; readonly parent: string }) {
  const { folders, keys, foldersNext, keysNext, showsKeys, scanned, hasUnsortedNumbers } = list.listing.value;
  const fault = list.fault.value;
  const failure = fault !== null && (
    <div class="browser-fault">
      <Notice tone="bad">{textOfError(fault)}</Notice>
      <Button onClick={() => void list.refresh()}>Retry</Button>
    </div>
  );
  if (folders.length + keys.length === 0) return failure || <Nothing list={list} />;
  const firstKey = folders.length + (showsKeys && foldersNext !== null ? 1 : 0);
  const totals = [
    ...(folders.length === 0 ? [] : [counted(folders.length, 'folder')]),
    ...(keys.length === 0 ? [] : [counted(keys.length, 'key')]),
  ];
  const more =
    list.query.pattern === '' ? ' so far; scroll for more' : ` so far (${countText(scanned)} scanned)`;
  return (
    <>
      <RowList
        contents={JSON.stringify(list.query)}
        label="Keys and folders"
        count={firstKey + keys.length}
        onEnd={() => void (keysNext !== null && list.more())}
        row={(at, link) => {
          const [folder, key] = [folders[at], keys[at - firstKey]];
          if (folder !== undefined) return <FolderLink {...{ list, folder, parent, link }} />;
          return key === undefined ? (
            <MoreFolders list={list} link={link} />
          ) : (
            <KeyLink row={key} parent={parent} link={link} />
          );
        }}
      />
      {failure}
      <div class="browser-count quiet">
        <span role="status">
          {totals.join(' and ')}
          {keysNext === null ? '' : more}
          {hasUnsortedNumbers && ' (too many numbers to sort by value)'}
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
        <SearchButton query={list.query} />
      </div>
    </>
  );
}

interface RowProps {
  /** The folder that contains the row. Its name is left out. */
  readonly parent: string;
  readonly link: object;
}

interface RowNameProps extends Pick<RowProps, 'parent'> {
  /** The percent-encoded name in the store. */
  readonly name: string;
  /** True if `parent` is a prefix of the row's Redis name, rather than of its name in the store. */
  readonly isRedisName: boolean;
}

function RowName({ name, isRedisName, parent }: RowNameProps) {
  const { key, database } = namedOf(name);
  const folder = namedOf(parent);
  const isInOtherDatabase = database !== undefined && database !== folder.database;
  if (isInOtherDatabase && key === '') return <span class="row-name">{titleOfDatabase(database)}</span>;
  const start = isInOtherDatabase && !isRedisName ? '' : folder.key;
  return (
    <>
      <span class="row-name mono">{textOfKey(key === start ? key : key.slice(start.length))}</span>
      {isInOtherDatabase && <DatabaseBadge database={database} />}
    </>
  );
}

const FolderLink = ({
  list,
  folder,
  parent,
  link,
}: RowProps & { readonly list: KeyList; readonly folder: FolderRow }) => (
  <a
    {...link}
    class="row is-folder"
    href={linkTo('keys', { ...route.value.fields, in: folder.prefix, key: undefined })}
  >
    <Icon name="folder" />
    <RowName name={folder.prefix} isRedisName={folder.database !== undefined} parent={parent} />
    <FolderCount key={folder.prefix} list={list} folder={folder} />
  </a>
);

/** Shown if there are too many keys to have found all folders between them. */
function MoreFolders({ list, link }: { readonly list: KeyList; readonly link: object }) {
  const [isBusy, setBusy] = useState(false);
  const search = (): void => {
    setBusy(true);
    void list.moreFolders().then(() => setBusy(false));
  };
  return (
    <button {...link} type="button" class="row" aria-disabled={isBusy} onClick={isBusy ? undefined : search}>
      <Icon name="search" />
      {isBusy ? 'Searching …' : 'Search for more folders'}
    </button>
  );
}

function KeyLink({
  row: { key, bytes, ttl, collection, database },
  parent,
  link,
}: RowProps & { readonly row: KeyRow }) {
  const { fields } = route.value;
  return (
    <a
      {...link}
      class="row"
      href={linkTo('keys', { ...fields, key })}
      aria-current={key === fields['key'] ? 'true' : undefined}
    >
      <Icon name="key" />
      <RowName name={key} isRedisName={database !== undefined} parent={parent} />
      {ttl !== null && (
        <span class="row-more" title="Time to live">
          <Icon name="clock" size={12} /> {spanText(ttl * 1_000)}
        </span>
      )}
      <span class="row-more">{collection ?? bytesText(bytes)}</span>
    </a>
  );
}

/** The folder separators, as encoded in the URL. The first is the default. */
const choices = [
  { value: '%2F%3A', title: '/ and :' },
  { value: '%2F', title: '/' },
  { value: 'none', title: 'Flat' },
] as const;

/** The folder part of a prefix. In `app/us`, that is `app/`. A Redis database is always a folder. */
function folderOf(prefix: string, separators: string): string {
  const { key, database } = namedOf(prefix);
  return prefixOfDatabase(database) + partsOf(key, separators).slice(0, -1).join('');
}
