import { useEffect, useState } from 'preact/hooks';
import type { CompactedServer, Compaction, CompactRequest } from '../../../api/http/usage.ts';
import { bytesText, counted } from '../../ui/figures.ts';
import { Button, Choice, Dialog, Notice, Table, toast, type Column } from '../../ui/index.ts';
import { isLeaderless } from '../api/cluster.ts';
import { callJson, sentence, textOfError } from '../api/request.ts';
import { ServerName } from '../cluster/server-name.tsx';
import { Advice, InTerminal } from '../shell/command.tsx';
import { SilentServers } from '../shell/silent-servers.tsx';
import { numberColumn } from './parts.tsx';

interface Plan {
  readonly value: string;
  readonly title: string;
  readonly request: CompactRequest;
  readonly command: string;
}

const GARBAGE_ONLY: Plan = {
  value: 'all',
  title: 'All',
  request: { version: 0 },
  command: 'kvraft compact --keep-history',
};

/** How much history to keep. */
const plans: readonly Plan[] = [
  GARBAGE_ONLY,
  { value: '10m', title: 'Last 10 min', request: { keepMs: 600_000 }, command: 'kvraft compact --keep 10m' },
  { value: 'none', title: 'None', request: {}, command: 'kvraft compact' },
];

const compact = (json: CompactRequest, signal?: AbortSignal): Promise<Compaction> =>
  callJson('POST', 'v1/cluster/compact', { json, signal });

interface CompactDialogProps {
  readonly onClose: () => void;
  readonly onCompacted: () => void;
}

export function CompactDialog({ onClose, onCompacted }: CompactDialogProps) {
  const [wanted, setWanted] = useState(GARBAGE_ONLY.value);
  const plan = (isLeaderless.value ? undefined : plans.find(({ value }) => value === wanted)) ?? GARBAGE_ONLY;
  const [isBusy, setBusy] = useState(false);
  const [fault, setFault] = useState<unknown>(null);
  const [result, setResult] = useState<Compaction | null>(null);
  const [shown] = useState({ isOpen: true });
  useEffect(() => () => void (shown.isOpen = false), []);
  const submit = async (): Promise<void> => {
    if (isBusy) return;
    setBusy(true);
    setFault(null);
    try {
      const done = await compact(plan.request);
      setResult(done);
      if (!shown.isOpen) toast(summaryOf(done), isComplete(done) ? 'good' : 'bad');
    } catch (error) {
      setFault(error);
      if (!shown.isOpen) toast(textOfError(error), 'bad');
    }
    setBusy(false);
    onCompacted();
  };
  if (result !== null) return <Outcome result={result} onClose={onClose} />;
  return (
    <Dialog
      title="Compact"
      onClose={onClose}
      onSubmit={() => void submit()}
      actions={
        <>
          <Button onClick={onClose}>{isBusy ? 'Hide' : 'Cancel'}</Button>
          <Button kind={plan === GARBAGE_ONLY ? 'primary' : 'danger'} type="submit" isBusy={isBusy}>
            Compact
          </Button>
        </>
      }
    >
      <p>
        The servers return their garbage to the file system, one at a time. Current values are not affected.
      </p>
      {isLeaderless.value ? (
        <Notice tone="warn">Without a leader, the history cannot be discarded.</Notice>
      ) : (
        <div class="field compact-plans" inert={isBusy}>
          <span class="field-label" aria-hidden="true">
            History to keep
          </span>
          <Choice label="History to keep" options={plans} value={plan.value} onChange={setWanted} />
        </div>
      )}
      {plan !== GARBAGE_ONLY && <Loss key={plan.value} request={plan.request} />}
      <InTerminal command={plan.command} />
      {isBusy && <Notice>Compacting. This can take minutes, and stops if you close this tab.</Notice>}
      {fault !== null && <Notice tone="bad">{textOfError(fault)}</Notice>}
    </Dialog>
  );
}

/** Says what a compaction would discard, according to a dry run. */
function Loss({ request }: { readonly request: CompactRequest }) {
  const [versions, setVersions] = useState<number | null>(null);
  useEffect(() => {
    const end = new AbortController();
    // Without the number, the warning is still true.
    compact({ ...request, isTrial: true }, end.signal).then(
      ({ oldestBefore, oldestAfter, historyError }) =>
        historyError === null && setVersions(oldestAfter - oldestBefore),
      () => undefined,
    );
    return () => end.abort();
  }, [request]);
  return (
    <Notice tone="warn">
      This permanently discards {versions === null ? 'old versions' : counted(versions, 'version')}. Their
      values can no longer be read or restored, and a watch that has yet to receive them fails.
    </Notice>
  );
}

const isComplete = ({ historyError, servers, silent }: Compaction): boolean =>
  historyError === null && silent.length === 0 && servers.every((server) => server.isComplete);

const freedBy = ({ before, after }: CompactedServer): number =>
  Math.max(0, before.totalBytes - after.totalBytes);

function summaryOf(result: Compaction): string {
  const freed = result.servers.reduce((sum, server) => sum + freedBy(server), 0);
  const outcome = freed === 0 ? 'no space' : bytesText(freed);
  return `The compaction ${isComplete(result) ? '' : 'is incomplete, and '}has freed ${outcome}.`;
}

const columns: readonly Column<CompactedServer>[] = [
  { title: 'Server', cell: ({ server }) => <ServerName id={server} /> },
  numberColumn({ title: 'Before', valueOf: ({ before }) => before.totalBytes, textOf: bytesText }),
  numberColumn({ title: 'After', valueOf: ({ after }) => after.totalBytes, textOf: bytesText }),
];

function Outcome({ result, onClose }: { readonly result: Compaction; readonly onClose: () => void }) {
  const { historyError, servers, silent } = result;
  const notes = new Set([...result.notes, ...servers.flatMap((server) => server.notes)]);
  return (
    <Dialog
      title="Compact"
      onClose={onClose}
      onSubmit={onClose}
      actions={
        <Button type="submit" autofocus>
          Close
        </Button>
      }
    >
      <Notice tone={isComplete(result) ? 'good' : 'warn'}>
        {summaryOf(result)}{' '}
        {historyError !== null && sentence(`the history was not compacted: ${historyError}`)}
      </Notice>
      <SilentServers silent={silent} what="Its files are" />
      <Table
        label="Compacted servers"
        columns={columns}
        rows={servers}
        keyOf={({ server }) => server}
        empty="No server responded."
      />
      {[...notes].map((note) => (
        <p key={note} class="quiet">
          <Advice text={note} />
        </p>
      ))}
    </Dialog>
  );
}
