import type { ComponentChild } from 'preact';
import { useEffect, useMemo } from 'preact/hooks';
import { withoutSessionId } from '../../../api/session-keys.ts';
import { clockText, counted, countText } from '../../ui/figures.ts';
import { Tabs, Badge, Button, Notice, Table, type Column, type Tone } from '../../ui/index.ts';
import { can } from '../api/permissions.ts';
import type { Change } from '../changes/stream.ts';
import { ObservedKey, RedisHint } from '../keys/key-name.tsx';
import { namedOf, prefixOfDatabase } from '../keys/redis-names.ts';
import { PrefixField } from '../shell/prefix-field.tsx';
import { goTo, route, replaceWith } from '../shell/route.ts';
import { now } from '../shell/visible.ts';
import { Feed, isGap, LINES_MAX, type Line } from './feed.ts';
import { Holders, Locks } from './holders.tsx';
import './live.css';

const tabs = [
  { id: 'changes', title: 'Changes' },
  { id: 'locks', title: 'Locks' },
  { id: 'leases', title: 'Leases' },
  { id: 'sessions', title: 'Sessions' },
  { id: 'clients', title: 'Clients' },
] as const;

/** Live key changes, and the current locks, leases, sessions and clients. */
export function LiveView() {
  const { fields } = route.value;
  const what = tabs.find(({ id }) => id === fields['what'])?.id ?? 'changes';
  return (
    <div class="live">
      <h1 class="unseen">Live</h1>
      <Tabs
        label="Live views"
        tabs={tabs}
        current={what}
        onSelect={(id) => goTo('live', { ...fields, what: id === 'changes' ? undefined : id })}
      >
        {what === 'changes' ? (
          <Changes prefix={fields['in'] ?? ''} />
        ) : what === 'locks' ? (
          <Locks />
        ) : (
          <Holders key={what} what={what} />
        )}
      </Tabs>
    </div>
  );
}

const types: Readonly<Record<Change['type'], readonly [string, Tone]>> = {
  put: ['Written', 'plain'],
  delete: ['Deleted', 'bad'],
  expire: ['Expired', 'warn'],
  flush: ['All deleted', 'bad'],
};

/** Wraps a cell renderer so that rows for unlisted changes get an empty cell. */
const ofChange =
  (cell: (change: Change) => ComponentChild) =>
  (line: Line): ComponentChild =>
    isGap(line) ? '' : cell(line);

const columns: readonly Column<Line>[] = [
  {
    title: 'Key',
    cell: (line) =>
      isGap(line) ? (
        <span class="quiet">{counted(line.unlisted, 'more change')}, not listed</span>
      ) : line.key === '' ? (
        <span class="quiet">all keys</span>
      ) : (
        <ObservedKey name={line.key} />
      ),
  },
  {
    title: 'Event',
    cell: ofChange(({ type }) => {
      const [text, tone] = types[type];
      return <Badge tone={tone}>{text}</Badge>;
    }),
  },
  {
    title: 'Value',
    isMinor: true,
    cell: ofChange(({ value }) =>
      value === undefined ? '' : <span class="mono change-value">{withoutSessionId(value)}</span>,
    ),
  },
  {
    title: 'Version',
    isNumber: true,
    isMinor: true,
    cell: ofChange(({ version }) => countText(version)),
  },
  { title: 'Time', isNumber: true, cell: ({ at }) => (at === null ? 'earlier' : clockText(at)) },
];

const nothingOf = (prefix: string): string =>
  can('read', prefix) ? 'No recent changes.' : 'No recent changes to keys that you can read.';

/** If no summary arrives for this long, the burst of changes is over. */
const BUSY_MS = 2_500;

/** A notice above the table, shown while changes arrive too fast to list them all. */
function Excerpt({ feed }: { readonly feed: Feed }) {
  const excerpt = feed.excerpt.value;
  if (excerpt === null || feed.isPaused.value || now.value - excerpt.at > BUSY_MS) return null;
  const { count, newest } = excerpt;
  return (
    <span class="quiet">
      {counted(count, 'change')} in the last second; the latest {newest.length} are listed.
    </span>
  );
}

/** A live table of key changes. */
function Changes({ prefix }: { readonly prefix: string }) {
  const feed = useMemo(() => new Feed(), []);
  useEffect(() => feed.watch(prefix), [feed, prefix]);
  const lines = feed.linesOf(prefix);
  const isPaused = feed.isPaused.value;
  const watch = (to: string): void => replaceWith('live', { ...route.value.fields, in: to });
  return (
    <div class="changes is-feed">
      <div class="changes-tools">
        <PrefixField
          label="Filter changes by key prefix"
          prefix={prefix}
          noDatabase={namedOf(prefix).key === '' ? 'All keys' : 'No database'}
          onChange={watch}
        />
        <Button icon={isPaused ? 'play' : 'pause'} onClick={() => (isPaused ? feed.resume() : feed.pause())}>
          {isPaused
            ? `Resume${feed.missed.value === 0 ? '' : ` (${countText(feed.missed.value)} new)`}`
            : 'Pause'}
        </Button>
        <Excerpt feed={feed} />
      </div>
      <RedisHint prefix={prefix} onChoose={(database) => watch(prefixOfDatabase(database) + prefix)} />
      {feed.state.value === 'lost' && (
        <Notice tone="warn">Some changes were missed because the connection was down for too long.</Notice>
      )}
      <Table
        label="Changes, newest first"
        columns={columns}
        rows={lines}
        keyOf={({ version }) => version}
        empty={feed.state.value === 'waiting' ? 'Connecting …' : nothingOf(prefix)}
      />
      {lines.length >= LINES_MAX && <p class="quiet">Older changes are not shown.</p>}
    </div>
  );
}
