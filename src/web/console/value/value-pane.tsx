import { useEffect, useMemo, useState } from 'preact/hooks';
import { Badge, Button, Dialog, Icon, Notice, toast } from '../../ui/index.ts';
import { bytesText, counted, countText, spanText } from '../../ui/figures.ts';
import { reconnects, textOfError } from '../api/request.ts';
import { isLeaderless } from '../api/cluster.ts';
import type { Entry, Facts } from '../api/keys.ts';
import { can } from '../api/permissions.ts';
import { watchChanges } from '../changes/watch-changes.ts';
import { ownChanges } from '../keys/own-changes.ts';
import { urlOfKey } from '../api/keys.ts';
import { textOfKey } from '../keys/key-text.ts';
import { linkTo } from '../shell/route.ts';
import { now } from '../shell/visible.ts';
import { copyText } from './copy-text.ts';
import { Editor } from './editor.tsx';
import { History } from './history.tsx';
import { textOf } from './kinds.ts';
import { MergePane } from './merge-pane.tsx';
import { OpenKey } from './open-key.ts';
import { ValueTabs } from './value-tabs.tsx';
import './value.css';

interface ValuePaneProps {
  readonly name: string;
  /** The link back to the key list, for narrow screens. */
  readonly back: string;
}

/** Shows one key's metadata, value and actions. */
export function ValuePane({ name, back }: ValuePaneProps) {
  const open = useMemo(() => new OpenKey(name), [name]);
  const isStale = isLeaderless.value;
  const tries = reconnects.value;
  useEffect(() => {
    if (open.draft.value === null) void open.load();
  }, [open, isStale, tries]);
  useEffect(
    () =>
      watchChanges({
        prefix: name,
        onSummary({ newest }) {
          const last = newest.findLast(({ key, type }) => key === name || type === 'flush');
          if (last !== undefined) open.onChanged(last.version);
        },
        onState: () => undefined,
      }),
    [open],
  );
  useEffect(() => () => open.close(), [open]);
  const entry = open.entry.value;
  const fault = open.fault.value;
  const conflict = open.conflict.value;
  return (
    <article class="value" aria-label={textOfKey(name)}>
      <header class="value-head">
        <a class="value-back button is-quiet" href={back}>
          <Icon name="back" /> Keys
        </a>
        <h1 class="mono">{textOfKey(name)}</h1>
        <Button
          kind="quiet"
          icon="copy"
          aria-label="Copy key"
          onClick={() => void copyText(textOfKey(name))}
        />
      </header>
      {entry != null && <FactList entry={entry} facts={open.facts.value} />}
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
            <ValueTabs open={open} entry={entry} />
          </>
        )
      )}
      {entry !== undefined && conflict === null && open.draft.value === null && (
        <History key={entry === null ? 'gone' : 'there'} open={open} entry={entry} />
      )}
    </article>
  );
}

interface FactListProps {
  readonly entry: Entry;
  /** Null while loading. */
  readonly facts: Facts | null;
}

function FactList({ entry: { version, size, expiresAt, isStale }, facts }: FactListProps) {
  return (
    <dl class="facts">
      <div>
        <dt>Version</dt>
        <dd>{countText(version)}</dd>
      </div>
      <div>
        <dt>Size</dt>
        <dd>{bytesText(size)}</dd>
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
  const isText = open.isWhole && textOf(entry.bytes, true) !== null;
  const isAllowed = can('write', open.key);
  const isOff = isLeaderless.value || !isAllowed;
  const remove = async (): Promise<void> => {
    if (!(await open.remove())) return setDeleting(false);
    toast(`Deleted ${textOfKey(open.key)}.`);
    ownChanges.value++;
  };
  return (
    <div class="value-actions">
      {isText && (
        <Button disabled={isOff} onClick={() => open.edit()}>
          Edit
        </Button>
      )}
      <label class={`button ${isOff ? 'is-off' : ''}`}>
        Replace with file
        <input
          class="unseen"
          type="file"
          disabled={isOff}
          onChange={({ currentTarget: { files } }) => {
            const file = files?.[0];
            if (file !== undefined)
              void open
                .replace(file)
                .then((isWritten) => isWritten && toast(`Replaced the value with ${file.name}.`));
          }}
        />
      </label>
      <a class="button" href={urlOfKey(open.key)} download={textOfKey(open.key).replaceAll(/[^\w.-]+/g, '-')}>
        Download
      </a>
      <Button disabled={isOff} onClick={() => setDeleting(true)}>
        Delete
      </Button>
      {!isAllowed && <span class="quiet">You have read-only access to this key.</span>}
      {isDeleting && (
        <Dialog
          title="Delete this key?"
          onClose={() => setDeleting(false)}
          onSubmit={() => void remove()}
          actions={
            <>
              <Button onClick={() => setDeleting(false)}>Cancel</Button>
              <Button kind="danger" type="submit" isBusy={open.isBusy.value}>
                Delete
              </Button>
            </>
          }
        >
          <p class="mono">{textOfKey(open.key)}</p>
          <p class="quiet">You can restore the key while it is in the history.</p>
        </Dialog>
      )}
    </div>
  );
}
