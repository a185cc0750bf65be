import { useState } from 'preact/hooks';
import type { ClusterDisks, ServerDisk } from '../../../api/http/usage.ts';
import { bytesText } from '../../ui/figures.ts';
import { Button, Table, type Column } from '../../ui/index.ts';
import { account } from '../api/account.ts';
import { useReport } from '../api/use-report.ts';
import { SilentServers } from '../shell/silent-servers.tsx';
import { CompactDialog } from './compact-dialog.tsx';
import { Fault, numberColumn, Section } from './parts.tsx';

const POLL_INTERVAL_MS = 10_000;

const parts = [
  { title: 'Live data', field: 'liveBytes', colour: 'var(--series-1)' },
  { title: 'History', field: 'historyBytes', colour: 'var(--series-3)' },
  { title: 'Log', field: 'logBytes', colour: 'var(--series-5)' },
  { title: 'Garbage', field: 'garbageBytes', colour: 'var(--series-2)' },
  { title: 'Other', field: 'otherBytes', colour: 'var(--series-7)' },
] as const;

function columnsOf(disks: readonly ServerDisk[]): Column<ServerDisk>[] {
  const largest = Math.max(1, ...disks.map(({ totalBytes }) => totalBytes));
  return [
    { title: 'Server', sortBy: ({ server }) => server, cell: ({ server }) => `Server ${server}` },
    {
      title: 'Data directory',
      cell: (disk) => (
        <span
          class="stack"
          role="img"
          aria-label={parts.map(({ title, field }) => `${title}: ${bytesText(disk[field])}`).join(', ')}
        >
          {parts.map(({ title, field, colour }) => (
            <span
              key={field}
              title={`${title}: ${bytesText(disk[field])}`}
              style={{ width: `${(disk[field] / largest) * 100}%`, background: colour }}
            />
          ))}
        </span>
      ),
    },
    ...parts.map(({ title, field }) =>
      numberColumn<ServerDisk>({ title, valueOf: (disk) => disk[field], textOf: bytesText }, true),
    ),
    numberColumn({ title: 'Total', valueOf: ({ totalBytes }) => totalBytes, textOf: bytesText }),
    numberColumn(
      {
        title: 'Free disk',
        valueOf: ({ freeBytes }) => freeBytes ?? -1,
        textOf: (bytes) => (bytes < 0 ? '–' : bytesText(bytes)),
      },
      true,
    ),
  ];
}

/** The files of each server, and the button that compacts them. */
export function Disks({ onCompacted }: { readonly onCompacted: () => void }) {
  const [revision, setRevision] = useState(0);
  const [isOpen, setOpen] = useState(false);
  const { data, fault } = useReport<ClusterDisks>('v1/cluster/disks', {
    everyMs: POLL_INTERVAL_MS,
    revision,
  });
  const disks = data?.servers ?? [];
  return (
    <Section
      title="Servers"
      about={
        <span class="legend">
          {parts.map(({ title, colour }) => (
            <span key={title}>
              <span class="bar" style={{ background: colour }} /> {title}
            </span>
          ))}
        </span>
      }
      actions={account.value?.manages === true && <Button onClick={() => setOpen(true)}>Compact</Button>}
    >
      <Fault fault={fault} />
      <SilentServers silent={data?.silent ?? []} what="Its files are" />
      <Table
        label="Disk usage"
        columns={columnsOf(disks)}
        rows={disks}
        keyOf={({ server }) => server}
        empty={data === null && fault === null ? 'Loading …' : 'No server has reported its files.'}
      />
      <p class="field-hint">Recent writes count as log until the next checkpoint.</p>
      {isOpen && (
        <CompactDialog
          onClose={() => setOpen(false)}
          onCompacted={() => {
            setRevision((last) => last + 1);
            onCompacted();
          }}
        />
      )}
    </Section>
  );
}
