import { useEffect, useMemo, useState } from 'preact/hooks';
import { bytesText, counted, countText, spanText } from '../../ui/figures.ts';
import { Badge, Button, Dialog, Icon, Notice, toast, Tabs } from '../../ui/index.ts';
import { isLeaderless } from '../api/cluster.ts';
import { urlOfKey, type Entry } from '../api/keys.ts';
import { can } from '../api/permissions.ts';
import { reconnects, textOfError } from '../api/request.ts';
import { watchChanges } from '../changes/watch-changes.ts';
import { KeyName } from '../keys/key-name.tsx';
import { ownChanges } from '../keys/own-changes.ts';
import { labelOfKey, nameOfKey } from '../keys/redis-names.ts';
import { UndoPromise, useQuotas } from '../keys/undo-promise.tsx';
import { linkTo } from '../shell/route.ts';
import { now } from '../shell/visible.ts';
import { CollectionPane, ElementDialog, type ElementEdit } from './collection-pane.tsx';
import { copyText } from './copy-text.ts';
import { Editor } from './editor.tsx';
import { kinds } from './elements.ts';
import { History } from './history.tsx';
import { JsonTokens } from './json-tokens.tsx';
import { textOf, hexLines, isJson, layOut, pictureType } from './kinds.ts';
import { MergePane } from './merge-pane.tsx';
import { OpenKey, type Snapshot } from './open-key.ts';
import './value.css';

interface ValuePaneProps {
  readonly name: string;
  /** The link back to the key list, for narrow screens. */
  readonly back: string;
}

/** Shows one key's metadata, value and actions. */
export function ValuePane({ name, back }: ValuePaneProps) {
  const open = useMemo(() => new OpenKey(name), [name]);
  // This is kept here because the collection disappears if another client removes its last element.
  const [elementEdit, setElementEdit] = useState<ElementEdit | null>(null);
  const isStale = isLeaderless.value;
  const tries = reconnects.value;
  useEffect(() => void open.load(), [open, isStale, tries]);
  useEffect(
    () =>
      watchChanges({
        prefix: name,
        onSummary({ count, newest }) {
          const last = newest.findLast(({ key, type }) => key === name || type === 'flush');
          // Changes to longer keys with the same prefix can push this key out of the summary.
          const isChanged =
            last === undefined ? count > newest.length : last.version !== open.entry.peek()?.version;
          if (isChanged) void open.load();
        },
        // The key may have changed while it was not being watched.
        onState: (state) => void (state !== 'waiting' && open.load()),
      }),
    [open],
  );
  useEffect(() => () => open.close(), [open]);
  const entry = open.entry.value;
  const fault = open.fault.value ?? open.readFault.value;
  const conflict = open.conflict.value;
  return (
    <article class="value" aria-label={labelOfKey(name)}>
      <header class="value-head">
        <a class="value-back button is-quiet" href={back}>
          <Icon name="back" /> Keys
        </a>
        <h1>
          <KeyName name={name} />
        </h1>
        <Button
          kind="quiet"
          icon="copy"
          aria-label="Copy key"
          onClick={() => void copyText(nameOfKey(name))}
        />
      </header>
      {entry != null && <FactList entry={entry} />}
      {fault !== null && <Notice tone="bad">{textOfError(fault)}</Notice>}
      {entry === null && open.draft.value === null && <Missing open={open} />}
      {conflict !== null ? (
        <MergePane open={open} conflict={conflict} />
      ) : open.draft.value !== null ? (
        <Editor open={open} draft={open.draft.value} />
      ) : (
        entry != null && (
          <>
            <Actions open={open} entry={entry} />
            {entry.collection === null ? (
              <ValueTabs open={open} entry={entry} />
            ) : (
              <CollectionPane
                key={`${entry.collection} ${name}`}
                open={open}
                entry={entry}
                type={entry.collection}
                onEdit={setElementEdit}
              />
            )}
          </>
        )
      )}
      {entry !== undefined && conflict === null && open.draft.value === null && (
        <History key={entry === null ? 'gone' : 'there'} open={open} entry={entry} />
      )}
      {elementEdit !== null && (
        <ElementDialog open={open} edit={elementEdit} onClose={() => setElementEdit(null)} />
      )}
    </article>
  );
}

function FactList({ entry }: { readonly entry: Snapshot }) {
  const { version, size, bytes, collection, expiresAt, isStale, facts } = entry;
  return (
    <dl class="facts">
      <div>
        <dt>Version</dt>
        <dd>{countText(version)}</dd>
      </div>
      <div>
        <dt>{collection === null ? 'Size' : kinds[collection].title}</dt>
        <dd>{collection === null ? bytesText(size) : counted(lengthOf(bytes), 'element')}</dd>
      </div>
      <div>
        <dt>Expires</dt>
        <dd>{expiresAt === null ? 'never' : `in ${spanText(Math.max(0, expiresAt - now.value))}`}</dd>
      </div>
      {facts !== null && (
        <div>
          <dt>Changed</dt>
          <dd>{counted(facts.changes, 'time')}</dd>
        </div>
      )}
      {facts !== null && facts.flags !== 0 && (
        <div>
          <dt>Flags</dt>
          <dd>{facts.flags}</dd>
        </div>
      )}
      {facts?.lease != null && (
        <div>
          <dt>Lease</dt>
          <dd>
            <a href={linkTo('live', { what: 'leases' })}>ID {facts.lease}</a>
          </dd>
        </div>
      )}
      {isStale && <Badge tone="warn">May be stale</Badge>}
    </dl>
  );
}

const lengthOf = (description: Uint8Array): number =>
  (JSON.parse(new TextDecoder().decode(description)) as { readonly length: number }).length;

const Missing = ({ open }: { readonly open: OpenKey }) => (
  <div class="value-missing">
    <p>This key does not exist. It may have been deleted or expired.</p>
    <Button disabled={isLeaderless.value || !can('write', open.key)} onClick={() => open.edit()}>
      Create key
    </Button>
  </div>
);

function Actions({ open, entry }: { readonly open: OpenKey; readonly entry: Entry }) {
  const [isDeleting, setDeleting] = useState(false);
  const isValue = entry.collection === null;
  const isText = isValue && open.isWhole && textOf(entry.bytes, true) !== null;
  const isAllowed = can('write', open.key);
  const isOff = isLeaderless.value || !isAllowed;
  const remove = async (): Promise<void> => {
    if (!(await open.remove())) return setDeleting(false);
    toast(`Deleted ${labelOfKey(open.key)}.`);
    ownChanges.value++;
  };
  return (
    <div class="value-actions">
      {isText && (
        <Button disabled={isOff} onClick={() => open.edit()}>
          Edit
        </Button>
      )}
      {isValue && (
        <>
          {' '}
          <label class={`button ${isOff ? 'is-off' : ''}`}>
            Replace with file
            <input
              class="unseen"
              type="file"
              disabled={isOff}
              onChange={({ currentTarget }) => {
                const file = currentTarget.files?.[0];
                // Otherwise, choosing the same file again would raise no event.
                currentTarget.value = '';
                if (file !== undefined)
                  void open
                    .replace(file)
                    .then((isWritten) => isWritten && toast(`Replaced the value with ${file.name}.`));
              }}
            />
          </label>
          <a
            class="button"
            href={urlOfKey(open.key)}
            download={nameOfKey(open.key).replaceAll(/[^\w.-]+/g, '-')}
          >
            Download
          </a>
        </>
      )}
      <Button disabled={isOff} onClick={() => setDeleting(true)}>
        {isValue ? 'Delete' : 'Delete key'}
      </Button>
      {!isAllowed && <span class="quiet">You have read-only access to this key.</span>}
      {isDeleting && <DeleteKeyDialog open={open} onDelete={remove} onClose={() => setDeleting(false)} />}
    </div>
  );
}

interface DeleteKeyProps {
  readonly open: OpenKey;
  readonly onDelete: () => Promise<void>;
  readonly onClose: () => void;
}

function DeleteKeyDialog({ open, onDelete, onClose }: DeleteKeyProps) {
  const quotas = useQuotas();
  return (
    <Dialog
      title="Delete this key?"
      onClose={onClose}
      onSubmit={() => void onDelete()}
      actions={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button kind="danger" type="submit" disabled={quotas === undefined} isBusy={open.isBusy.value}>
            Delete
          </Button>
        </>
      }
    >
      <p>
        <KeyName name={open.key} />
      </p>
      <UndoPromise quotas={quotas} prefix={open.key} isKey>
        You can restore the key while it is in the history.
      </UndoPromise>
    </Dialog>
  );
}

type Form = 'picture' | 'json' | 'text' | 'hex';

const titles: Readonly<Record<Form, string>> = {
  picture: 'Image',
  json: 'JSON',
  text: 'Text',
  hex: 'Hex',
};

/** Larger hex dumps are slow to render and of little use. */
const HEX_BYTES_MAX = 32 * 1_024;

/** Shows the value in every format that applies, with the most specific format first. */
function ValueTabs({ open, entry }: { readonly open: OpenKey; readonly entry: Entry }) {
  const { bytes, size } = entry;
  const isWhole = open.isWhole;
  const text = textOf(bytes, isWhole);
  const forms: Form[] = [
    ...(pictureType(bytes) === null ? [] : (['picture'] as const)),
    ...(text !== null && isWhole && isJson(text) ? (['json'] as const) : []),
    ...(text === null ? [] : (['text'] as const)),
    'hex',
  ];
  const [chosen, setChosen] = useState<Form | null>(null);
  const form = forms.find((form) => form === chosen) ?? forms[0] ?? 'hex';
  return (
    <Tabs
      label="Value format"
      tabs={forms.map((id) => ({ id, title: titles[id] }))}
      current={form}
      onSelect={setChosen}
    >
      {!isWhole && (
        <Notice>
          Showing the first {bytesText(bytes.length)} of {bytesText(size)}.{' '}
          <Button kind="quiet" isBusy={open.isBusy.value} onClick={() => void open.loadAll()}>
            Load all
          </Button>
        </Notice>
      )}
      {form === 'picture' &&
        (isWhole ? <Picture bytes={bytes} /> : <p class="quiet">Load the whole value to view the image.</p>)}
      {form === 'json' && (
        <pre class="value-text">
          <JsonTokens tokens={layOut(text ?? '')} />
        </pre>
      )}
      {form === 'text' && (
        <pre class="value-text">{text === '' ? <span class="quiet">empty</span> : text}</pre>
      )}
      {form === 'hex' && <Hex bytes={bytes} />}
    </Tabs>
  );
}

function Hex({ bytes }: { readonly bytes: Uint8Array }) {
  const perLine = innerWidth < 640 ? 8 : 16;
  return (
    <>
      <pre class="value-hex">{hexLines(bytes.subarray(0, HEX_BYTES_MAX), perLine)}</pre>
      {bytes.length > HEX_BYTES_MAX && (
        <p class="quiet">The hex dump is truncated. Download the value to see all of it.</p>
      )}
    </>
  );
}

/** Displays an image in a format that cannot contain scripts. */
function Picture({ bytes }: { readonly bytes: Uint8Array<ArrayBuffer> }) {
  const [address, setAddress] = useState<string | null>(null);
  const [broken, setBroken] = useState<string | null>(null);
  useEffect(() => {
    const url = URL.createObjectURL(new Blob([bytes], { type: pictureType(bytes) ?? '' }));
    setAddress(url);
    return () => URL.revokeObjectURL(url);
  }, [bytes]);
  if (address === null) return null;
  if (address === broken)
    return <p class="quiet">The value looks like an image, but the browser cannot display it.</p>;
  return (
    <img class="value-picture" src={address} alt="The value as an image" onError={() => setBroken(address)} />
  );
}
