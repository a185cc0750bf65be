import type { ComponentChild } from 'preact';
import { useEffect, useMemo } from 'preact/hooks';
import { Badge, Button, Notice, Table, type Column, type Tone } from '../../ui/index.ts';
import { clockText, counted, countText } from '../../ui/figures.ts';
import { may } from '../api/rights.ts';
import type { Change } from '../changes/stream.ts';
import { textOfKey } from '../keys/key-text.ts';
import { linkTo, place, replaceWith } from '../shell/address.ts';
import { now } from '../shell/visible.ts';
import { PrefixField } from '../shell/prefix-field.tsx';
import { Feed, isGap, LINES_MAX, type Line } from './feed.ts';

const types: Readonly<Record<Change['type'], readonly [string, Tone]>> = {
  put: ['Written', 'plain'],
  delete: ['Deleted', 'bad'],
  expire: ['Expired', 'warn'],
  flush: ['All deleted', 'bad'],
};

/** A cell that is empty in the place of changes that are not listed. */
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
        <span class="quiet">every key</span>
      ) : (
        <a class="mono change-key" href={linkTo('keys', { key: line.key })}>
          {textOfKey(line.key)}
        </a>
      ),
  },
  {
    title: 'What',
    cell: ofChange(({ type }) => {
      const [text, tone] = types[type];
      return <Badge tone={tone}>{text}</Badge>;
    }),
  },
  {
    title: 'Value',
    isMinor: true,
    cell: ofChange(({ value }) =>
      value === undefined ? '' : <span class="mono change-value">{value}</span>,
    ),
  },
  {
    title: 'Version',
    isNumber: true,
    isMinor: true,
    cell: ofChange(({ version }) => countText(version)),
  },
  { title: 'When', isNumber: true, cell: ({ at }) => (at === null ? 'earlier' : clockText(at)) },
];

const nothingOf = (prefix: string): string =>
  may('read', prefix) ? 'Nothing has changed of late.' : 'No key that you may read has changed of late.';

/** So long after one summary there would have been another one, if there were more changes. */
const BUSY_MS = 2_500;

/** That there are too many changes to list is said where everybody looks first, as long as it is so. */
function Excerpt({ feed }: { readonly feed: Feed }) {
  const excerpt = feed.excerpt.value;
  if (excerpt === null || feed.isPaused.value || now.value - excerpt.at > BUSY_MS) return null;
  const { count, newest } = excerpt;
  return (
    <span class="quiet">
      {counted(count, 'change')} in the last second, of which the newest {newest.length} are listed.
    </span>
  );
}

/** Changes of keys, as they happen. */
export function Changes({ prefix }: { readonly prefix: string }) {
  const feed = useMemo(() => new Feed(), []);
  useEffect(() => feed.watch(prefix), [feed, prefix]);
  const lines = feed.linesOf(prefix);
  const isPaused = feed.isPaused.value;
  return (
    <div class="changes is-feed">
      <div class="changes-tools">
        <PrefixField
          label="See changes of keys that begin with"
          prefix={prefix}
          onChange={(to) => replaceWith('live', { ...place.value.fields, in: to })}
        />
        <Button icon={isPaused ? 'play' : 'pause'} onClick={() => (isPaused ? feed.goOn() : feed.pause())}>
          {isPaused
            ? `Go on${feed.missed.value === 0 ? '' : `, ${countText(feed.missed.value)} new`}`
            : 'Pause'}
        </Button>
        <Excerpt feed={feed} />
      </div>
      {feed.state.value === 'lost' && (
        <Notice tone="warn">Some changes were not heard: the connection was gone for too long.</Notice>
      )}
      <Table
        label="Changes, the newest first"
        columns={columns}
        rows={lines}
        keyOf={({ version }) => version}
        empty={feed.state.value === 'waiting' ? 'Connecting …' : nothingOf(prefix)}
      />
      {lines.length >= LINES_MAX && <p class="quiet">What came before is not shown any more.</p>}
    </div>
  );
}
