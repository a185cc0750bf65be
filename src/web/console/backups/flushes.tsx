import { useEffect, useRef, useState } from 'preact/hooks';
import type { Flush } from '../../../api/redis/flushes.ts';
import { warningOfEvictions } from '../../../api/transfer/evictions.ts';
import { InterruptedMerge, type Conflict } from '../../../api/transfer/merge.ts';
import { needsBackup, planFlushUndo, type PlannedUndo } from '../../../api/transfer/undo-flush.ts';
import { counted } from '../../ui/figures.ts';
import { Button, Dialog, Notice, Table, toast, type Column } from '../../ui/index.ts';
import { actionsColumn, titled } from '../access/access-page.tsx';
import { Checkbox } from '../access/inputs.tsx';
import { isChangeable } from '../api/access.ts';
import { ownState } from '../api/cluster.ts';
import { keyStoreOf } from '../api/key-store.ts';
import { sentence, textOfError } from '../api/request.ts';
import { Outcome, Warnings } from '../keys/outcome.tsx';
import { Command, InTerminal } from '../shell/command.tsx';

const moment = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium', timeStyle: 'long' });

const nameOf = ({ database }: Flush): string =>
  database === null ? 'FLUSHALL' : `FLUSHDB of database ${database}`;

const selectorOf = ({ database }: Flush): string =>
  database === null ? '--prefix redis/' : `--db ${database}`;

const commandOf = (flush: Flush): string =>
  `kvraft undo --flush ${selectorOf(flush)} --to ${flush.versionBefore}`;

/** The latest flushes, each of which can be undone. Only administrators get their records. */
export function Flushes() {
  const [chosen, setChosen] = useState<Flush | null>(null);
  const flushes = ownState.value?.redisFlushes?.toReversed() ?? [];
  const columns: Column<Flush>[] = [
    { title: 'Flush', cell: nameOf },
    titled({ title: 'Time', cell: ({ timeMs }) => moment.format(timeMs) }),
    titled({ title: 'User', cell: ({ user }) => user || 'anonymous' }),
    titled({ title: 'Deleted', cell: ({ keys }) => counted(keys, 'key') }),
    actionsColumn((flush) => (
      <Button
        aria-label={`Undo ${nameOf(flush)}`}
        disabled={!isChangeable.value}
        onClick={() => setChosen(flush)}
      >
        Undo
      </Button>
    )),
  ];
  return (
    <>
      {flushes.length > 0 && (
        <div class="start-hint">
          <h2>Recent flushes</h2>
          <Table
            empty=""
            label="Recent flushes"
            columns={columns}
            rows={flushes}
            keyOf={(flush) => `${flush.versionBefore} ${flush.database}`}
          />
        </div>
      )}
      {chosen !== null && <UndoDialog flush={chosen} onClose={() => setChosen(null)} />}
    </>
  );
}

interface Preview {
  readonly plan: PlannedUndo;
  readonly warnings: readonly string[];
}

const advise = async ({ queue }: Conflict): Promise<string> =>
  queue === null
    ? 'keep the newer values, or bring the earlier keys back into an empty database in a terminal, with --into-db'
    : 'bring the queue back into an empty database in a terminal, with --into-db, and requeue its jobs from there';

async function previewOf(flush: Flush, keepsNewer: boolean, signal: AbortSignal): Promise<Preview> {
  const warnings: string[] = [];
  const plan = await planFlushUndo(keyStoreOf(signal), {
    prefix: flush.database === null ? 'redis/' : `redis/${flush.database}/`,
    at: flush.versionBefore,
    existing: keepsNewer ? 'keep' : undefined,
    advise,
    warn: (warning) => void warnings.push(warning),
  });
  return { plan, warnings };
}

function UndoDialog({ flush, onClose }: { readonly flush: Flush; readonly onClose: () => void }) {
  const [keepsNewer, setKeepsNewer] = useState(false);
  const [preview, setPreview] = useState<Preview | null>(null);
  const [progress, setProgress] = useState<string | null>(null);
  const [fault, setFault] = useState<unknown>(null);
  const [outcome, setOutcome] = useState<{ summary: string; warnings: readonly string[] } | null>(null);
  const end = useRef(new AbortController());
  useEffect(() => {
    const own = (end.current = new AbortController());
    setPreview(null);
    setFault(null);
    previewOf(flush, keepsNewer, own.signal).then(
      (found) => own.signal.aborted || setPreview(found),
      (error: unknown) => own.signal.aborted || setFault(error),
    );
    return () => own.abort();
  }, [flush, keepsNewer]);
  const isReady = preview?.plan.conflict === null && preview.plan.total > 0 && !needsBackup(fault);
  const undo = async (): Promise<void> => {
    if (!isReady || progress !== null) return;
    const { signal } = end.current;
    setFault(null);
    setProgress('Checking');
    try {
      // Applications can have written since the preview.
      const current = await previewOf(flush, keepsNewer, signal);
      setPreview(current);
      if (current.plan.conflict === null) await restore(current.plan, signal);
    } catch (error) {
      if (signal.aborted) toast(textOfFault(error), 'bad');
      else setFault(error);
    }
    setProgress(null);
  };
  const restore = async (plan: PlannedUndo, signal: AbortSignal): Promise<void> => {
    const update = (done: number, total: number): void => setProgress(`${Math.floor((100 * done) / total)}%`);
    const warnings: string[] = [];
    const restored = await warningOfEvictions(
      keyStoreOf(signal),
      () => plan.run({ update, end: () => undefined }),
      (warning) => void warnings.push(warning),
    );
    const summary = `${counted(restored, 'key')} restored`;
    if (warnings.length > 0) return setOutcome({ summary, warnings });
    toast(sentence(summary));
    onClose();
  };
  if (outcome !== null) return <Outcome title="Undo" {...outcome} onClose={onClose} />;
  return (
    <Dialog
      title={`Undo ${nameOf(flush)}?`}
      onClose={onClose}
      onSubmit={() => void undo()}
      actions={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button kind="primary" type="submit" disabled={!isReady} isBusy={progress !== null}>
            {progress ?? (isReady ? `Restore ${counted(preview.plan.total, 'key')}` : 'Restore')}
          </Button>
        </>
      }
    >
      <p>
        It deleted {counted(flush.keys, 'key')} on {moment.format(flush.timeMs)}.
      </p>
      {needsBackup(fault) ? (
        <FromBackup flush={flush} fault={fault} keepsNewer={keepsNewer} />
      ) : (
        <>
          {preview === null ? fault === null && <p class="quiet">Comparing …</p> : <Findings {...preview} />}
          {progress === null && (keepsNewer || (preview?.plan.found.changed.count ?? 0) > 0) && (
            <Checkbox isChecked={keepsNewer} onChange={setKeepsNewer}>
              Keep the newer values, and restore only the missing keys
            </Checkbox>
          )}
          {fault !== null && <Notice tone="bad">{textOfFault(fault)}</Notice>}
          <InTerminal command={commandOf(flush) + (keepsNewer ? ' --keep-newer' : '')} />
        </>
      )}
    </Dialog>
  );
}

const textOfFault = (fault: unknown): string =>
  fault instanceof InterruptedMerge
    ? sentence(`${fault.facts}: undo the flush again to restore the rest`)
    : textOfError(fault);

function Findings({ plan: { found, conflict }, warnings }: Preview) {
  const counts = [
    [found.missing.count, 'missing'],
    [found.changed.count, 'with a newer value'],
    [found.same.count, 'unchanged'],
    [found.expired, 'expired since'],
  ] as const;
  const parts = counts.flatMap(([count, state]) => (count === 0 ? [] : `${counted(count, 'key')} ${state}`));
  return (
    <>
      <p>Compared with the history: {parts.join(', ')}.</p>
      <Warnings warnings={conflict === null ? warnings : [...warnings, conflict]} />
    </>
  );
}

/** `kvraft undo` finds a continuous backup by itself. The cluster does not know where other backups are. */
function FromBackup({
  flush,
  fault,
  keepsNewer,
}: {
  readonly flush: Flush;
  readonly fault: unknown;
  readonly keepsNewer: boolean;
}) {
  const isContinuous = ownState.value?.backupReport?.period?.location !== undefined;
  return (
    <>
      <Notice tone="warn">
        The history does not have these keys, so they must come from a backup.
        {fault instanceof InterruptedMerge &&
          ` At least ${counted(fault.restored, 'key')} came back before it ended.`}
      </Notice>
      <p>
        {isContinuous
          ? 'This command reads them from the continuous backup:'
          : 'This cluster has no continuous backup. Run this command with your last backup from before the flush:'}
      </p>
      <Command
        text={
          isContinuous
            ? commandOf(flush) + (keepsNewer ? ' --keep-newer' : '')
            : `kvraft restore monday.kvb ${selectorOf(flush)}${keepsNewer ? ' --existing keep' : ''}`
        }
      />
    </>
  );
}
