import { useEffect, useState } from 'preact/hooks';
import {
  fromJson,
  redisKeyOf,
  type CollectionType,
  type RedisKey,
} from '../../../api/collections/commands.ts';
import { readBoundedPage, START, withTimesOf, type Page } from '../../../api/collections/read.ts';
import { countText } from '../../ui/figures.ts';
import { Button, Dialog, Notice, Table, toast } from '../../ui/index.ts';
import { isLeaderless } from '../api/cluster.ts';
import type { Entry } from '../api/keys.ts';
import { can } from '../api/permissions.ts';
import { readRedis } from '../api/redis.ts';
import { isInDoubt, textOfError } from '../api/request.ts';
import { rawOf } from '../keys/key-text.ts';
import { ownChanges } from '../keys/own-changes.ts';
import { useUnsaved } from '../shell/unsaved.ts';
import { writeElement, type ElementWrite } from './element-write.ts';
import { cellsOf, editableText, elementOf, kinds, shownText, type Element } from './elements.ts';
import { JsonTokens } from './json-tokens.tsx';
import type { OpenKey } from './open-key.ts';
import { TextArea, useJsonCheck } from './value-input.tsx';

const PAGE_MAX = { rows: 50, bytes: 4 * 1_024 * 1_024 };

interface CollectionProps {
  readonly open: OpenKey;
  readonly type: CollectionType;
  readonly entry: Entry;
  readonly onEdit: (edit: ElementEdit) => void;
}

export interface ElementEdit {
  readonly type: CollectionType;
  readonly action: 'Add' | 'Change' | 'Remove';
  readonly element?: Element;
  /** The version of the key before the element was read. */
  readonly version: number;
}

/** Shows one page of a Redis collection, and follows its changes. */
export function CollectionPane({ open, type, entry: { version }, onEdit }: CollectionProps) {
  const kind = kinds[type];
  // The cursors of the pages that led to this one, and its own.
  const [cursors, setCursors] = useState<readonly string[]>([START]);
  const [page, setPage] = useState<(Page & { readonly cursor: string; readonly version: number }) | null>(
    null,
  );
  const [fault, setFault] = useState<unknown>(null);
  const cursor = cursors.at(-1) ?? START;
  useEffect(() => {
    const end = new AbortController();
    const source = { ...(redisKeyOf(rawOf(open.key)) as RedisKey), type, send: readRedis(end.signal) };
    readBoundedPage(source, cursor, PAGE_MAX)
      .then(async ({ rows, next }) => ({ rows: await withTimesOf(source, rows), next }))
      .then(
        (found) => {
          setPage({ ...found, cursor, version });
          setFault(null);
        },
        (error: unknown) => end.signal.aborted || setFault(error),
      );
    return () => end.abort();
  }, [open, type, cursor, version]);
  const isOff = isLeaderless.value || !can('write', open.key);
  const button = (action: ElementEdit['action'], element: Element) => (
    <Button
      kind="quiet"
      disabled={isOff}
      onClick={() => onEdit({ type, action, element, version: page?.version ?? version })}
    >
      {action}
    </Button>
  );
  const elements = page?.rows.map((row, at) => elementOf(type, row, (Number(page.cursor) || 0) + at)) ?? [];
  const columns = [
    ...(kind.cursor === 'Index'
      ? [{ title: 'Index', isNumber: true, cell: ({ index }: Element) => countText(index) }]
      : []),
    ...kind.columns.map((title, at) => ({
      title,
      cell: ({ row }: Element) => (
        <span class="element mono">
          <JsonTokens tokens={cellsOf(type, row)[at] ?? []} />
        </span>
      ),
    })),
    ...(elements.some(({ expiresAtMs }) => expiresAtMs !== undefined)
      ? [
          {
            title: 'Expires',
            cell: ({ expiresAtMs }: Element) =>
              expiresAtMs === undefined ? (
                ''
              ) : (
                <span class="element-expiry">{new Date(expiresAtMs).toLocaleString()}</span>
              ),
          },
        ]
      : []),
    {
      title: 'Actions',
      isNumber: true,
      cell: (element: Element) => (
        <span class="element-actions">
          {kind.change !== undefined && button('Change', element)}
          {button('Remove', element)}
        </span>
      ),
    },
  ];
  const next = page?.cursor === cursor ? page.next : null;
  return (
    <section class="collection">
      <div class="value-actions">
        <Button disabled={isOff} onClick={() => onEdit({ type, action: 'Add', version })}>
          Add element
        </Button>
        <Button disabled={cursors.length === 1} onClick={() => setCursors(cursors.slice(0, -1))}>
          Previous
        </Button>
        <Button disabled={next === null} onClick={() => setCursors([...cursors, next ?? START])}>
          Next
        </Button>
        {kind.cursor !== undefined && (
          <input
            class="input"
            aria-label={`Go to ${kind.cursor}`}
            placeholder={`Go to ${kind.cursor === 'ID' ? 'ID' : 'index'}`}
            pattern={kind.cursor === 'ID' ? '\\d+(-\\d+)?' : '\\d{1,15}'}
            onChange={({ currentTarget }) => {
              if (currentTarget.reportValidity()) setCursors([...cursors, currentTarget.value || START]);
            }}
          />
        )}
      </div>
      {fault !== null && <Notice tone="bad">{textOfError(fault)}</Notice>}
      <Table
        label="Elements"
        columns={columns}
        rows={elements}
        keyOf={({ index }) => index}
        empty={page === null ? 'Loading…' : 'No elements on this page.'}
      />
    </section>
  );
}

interface ElementDialogProps {
  readonly open: OpenKey;
  readonly edit: ElementEdit;
  readonly onClose: () => void;
}

export function ElementDialog({ open, edit, onClose }: ElementDialogProps) {
  const { type, action, element, version } = edit;
  const kind = kinds[type];
  const labels = kind.inputs ?? kind.columns;
  const [row, setRow] = useState(element?.row ?? labels.map(() => ''));
  const [fault, setFault] = useState<unknown>(null);
  const [isBusy, setBusy] = useState(false);
  const key = redisKeyOf(rawOf(open.key)) as RedisKey;
  const valueAt = action === 'Remove' ? -1 : labels.indexOf('Value');
  const valueOf = (items: readonly string[]): string => editableText(items[valueAt] ?? '') ?? '';
  const json = useJsonCheck(valueOf(element?.row ?? []), valueOf(row));
  const isChanged = row.some((item, at) => item !== (element?.row[at] ?? ''));
  const confirmClose = useUnsaved(isChanged);
  // The other changes find out by their conditions that they have been applied.
  const mayRepeat = isInDoubt(fault) && action === 'Add' && (type === 'list' || type === 'stream');
  const write = (): ElementWrite => {
    if (element === undefined) return kind.add(key.name, row);
    return action === 'Change' && kind.change !== undefined
      ? kind.change(key.name, element, row)
      : kind.remove(key.name, element);
  };
  const submit = async (): Promise<void> => {
    if (action === 'Change' && !isChanged) return onClose();
    if (isBusy) return;
    setBusy(true);
    try {
      await writeElement(open.key, key, write(), version);
      await open.load();
      toast(action === 'Remove' ? 'Removed.' : 'Saved.');
      ownChanges.value++;
      onClose();
    } catch (error) {
      setFault(error);
      setBusy(false);
      void open.load();
    }
  };
  return (
    <>
      <Dialog
        title={`${action} element`}
        onClose={() => confirmClose(onClose)}
        onSubmit={() => json.confirm(() => void submit())}
        actions={
          <>
            <Button onClick={onClose}>Cancel</Button>
            <Button
              kind={action === 'Remove' || mayRepeat ? 'danger' : 'primary'}
              type="submit"
              isBusy={isBusy}
            >
              {mayRepeat ? `${action} again` : action === 'Remove' ? action : 'Save'}
            </Button>
          </>
        }
      >
        {action === 'Remove' ? (
          <>
            <p class="element mono">{shownText(row[0] ?? '')}</p>
            <p class="quiet">In a large collection, this cannot be undone.</p>
          </>
        ) : (
          labels.map((label, at) => {
            const item = row[at] ?? '';
            const text = editableText(item);
            return (
              <div key={label} class="field">
                <span class="field-label">{text === null ? `${label} (binary, not editable)` : label}</span>
                <TextArea
                  aria-label={label}
                  class="input mono element-input"
                  rows={label === 'Value' ? 6 : 1}
                  disabled={text === null || (at === 0 && action === 'Change' && kind.isNamed === true)}
                  text={text ?? shownText(item)}
                  onText={(to) => setRow(row.with(at, fromJson(to)))}
                />
                {at === valueAt && json.message}
              </div>
            );
          })
        )}
        {fault !== null && (
          <Notice tone="bad">
            {textOfError(fault)}
            {mayRepeat && ` Look at the ${type} before you repeat it.`}
          </Notice>
        )}
      </Dialog>
      {json.dialog}
    </>
  );
}
