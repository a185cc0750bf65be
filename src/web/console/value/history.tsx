import { useEffect, useState } from 'preact/hooks';
import { parseDuration } from '../../../common/input/parse-duration.ts';
import { Badge, Button, Dialog, Field, Notice, toast } from '../../ui/index.ts';
import { bytesText, clockText, countText } from '../../ui/figures.ts';
import { textOfError } from '../api/request.ts';
import { isLeaderless } from '../api/cluster.ts';
import { readRevisions, type Revision, type RevisionPage } from '../api/history.ts';
import type { Entry } from '../api/keys.ts';
import { can } from '../api/permissions.ts';
import { ownChanges } from '../keys/own-changes.ts';
import { textOf } from './kinds.ts';
import { databaseOption } from '../keys/redis-names.ts';
import type { OpenKey } from './open-key.ts';

/** Earlier values are truncated to this many characters. */
const SHOWN_CHARACTERS = 1_000;

interface HistoryProps {
  readonly open: OpenKey;
  /** The current entry, or null if the key does not exist. */
  readonly entry: Entry | null;
}

/** Lists a key's earlier values and lets the user restore one. Loads when the section is expanded. */
export function History({ open, entry }: HistoryProps) {
  const [isOpen, setOpen] = useState(entry === null);
  const [loaded, setLoaded] = useState<RevisionPage | null>(null);
  const { revisions, next = null } = loaded ?? {};
  const [fault, setFault] = useState<unknown>(null);
  const version = entry?.version ?? 0;
  const load = async (before: number | null, signal: AbortSignal): Promise<void> => {
    try {
      const found = await readRevisions(open.key, before, signal);
      setLoaded((known) => {
        if (before === null) return found;
        // After a reload or a second click, this page no longer continues the list.
        if (known?.next !== before) return known;
        const newer = known.revisions.filter(({ version }) => version !== found.revisions[0]?.version);
        return { ...found, revisions: [...newer, ...found.revisions] };
      });
      setFault(null);
    } catch (error) {
      if (!signal.aborted) setFault(error);
    }
  };
  useEffect(() => {
    if (!isOpen) return;
    const end = new AbortController();
    void load(null, end.signal);
    return () => end.abort();
  }, [open, isOpen, version]);
  return (
    <details class="history" open={isOpen} onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>History</summary>
      {fault !== null && <Notice tone="warn">{textOfError(fault)}</Notice>}
      {revisions?.length === 0 && <p class="quiet">The history contains no changes to this key.</p>}
      <ol>
        {revisions?.map((revision, at) => (
          <RevisionRow
            key={revision.version}
            open={open}
            revision={revision}
            isNow={revision.version === version}
            replacedBy={revisions[at - 1]?.version}
          />
        ))}
      </ol>
      {next !== null && (
        <Button onClick={() => void load(next, new AbortController().signal)}>Load older versions</Button>
      )}
    </details>
  );
}

const ends = { put: '', delete: 'Deleted', expire: 'Expired' } as const;

function RevisionRow({
  open,
  revision: { version, kind, since, bytes, collection },
  isNow,
  replacedBy,
}: {
  readonly open: OpenKey;
  readonly revision: Revision;
  readonly isNow: boolean;
  /** The version of the next change. The history can reach back to that, but not to this one. */
  readonly replacedBy: number | undefined;
}) {
  const [hasExpired, setExpired] = useState(false);
  const restore = async (expiredTtl?: number): Promise<void> => {
    const at = replacedBy === undefined ? version : replacedBy - 1;
    setExpired(false);
    const action = await open.restore({ at, ...(expiredTtl !== undefined && { expiredTtl }) });
    setExpired(action === 'expired');
    if (action !== 'restore') return;
    toast(`Restored the value from version ${countText(version)}.`);
    ownChanges.value++;
  };
  const text = bytes === null ? null : textOf(bytes, true);
  return (
    <li>
      <div class="history-head">
        <span>{since === null ? 'earlier' : `since ${clockText(since)}`}</span>
        <span class="quiet">version {countText(version)}</span>
        {isNow && <Badge tone="good">Current</Badge>}
        {bytes === null && <Badge tone="warn">{ends[kind]}</Badge>}
        {bytes !== null && !isNow && can('write', open.key) && (
          <Button disabled={isLeaderless.value} isBusy={open.isBusy.value} onClick={() => void restore()}>
            Restore
          </Button>
        )}
      </div>
      {collection !== undefined && !isNow && (
        <p class="quiet">
          A Redis {collection}. To read its elements, use kvraft get{databaseOption(open.key)} --at.
        </p>
      )}
      {bytes !== null && collection === undefined && !isNow && (
        <pre class="value-text">
          {text === null ? `Binary data (${bytesText(bytes.length)})` : text.slice(0, SHOWN_CHARACTERS)}
          {text !== null && text.length > SHOWN_CHARACTERS && (
            <span class="quiet"> … {bytesText(bytes.length)}</span>
          )}
        </pre>
      )}
      {hasExpired && <ExpiredDialog onRestore={restore} onClose={() => setExpired(false)} />}
    </li>
  );
}

interface ExpiredProps {
  readonly onRestore: (ttlMs: number) => Promise<void>;
  readonly onClose: () => void;
}

function ExpiredDialog({ onRestore, onClose }: ExpiredProps) {
  const [typed, setTyped] = useState('');
  const text = typed.trim();
  const ttlMs = text === 'never' ? Infinity : parseDuration(text);
  return (
    <Dialog
      title="Restore an expired value?"
      onClose={onClose}
      onSubmit={() => void (ttlMs !== null && onRestore(ttlMs))}
      actions={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button kind="primary" type="submit" disabled={ttlMs === null}>
            Restore
          </Button>
        </>
      }
    >
      <p>The time to live of this value has passed. To bring it back, give it a new one.</p>
      <Field
        label="Time to live"
        autofocus
        hint="Seconds, a duration such as 10m, or never."
        value={typed}
        onInput={({ currentTarget }) => setTyped(currentTarget.value)}
      />
    </Dialog>
  );
}
