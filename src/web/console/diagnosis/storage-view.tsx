import { useState } from 'preact/hooks';
import type { KeyUsage, LargeKey, PrefixUsage, UsageName } from '../../../api/http/usage.ts';
import { bytesText, clockText, counted, countText, spanText } from '../../ui/figures.ts';
import { Button, Choice, Icon, Notice, Table, type Column } from '../../ui/index.ts';
import { useReport } from '../api/use-report.ts';
import { Crumbs } from '../keys/crumbs.tsx';
import { KeyName, linkToKey, RedisHint } from '../keys/key-name.tsx';
import { escapedOf, escapedOfBytes } from '../keys/key-text.ts';
import { databaseOption, nameOfKey, prefixOfDatabase } from '../keys/redis-names.ts';
import { InTerminal } from '../shell/command.tsx';
import { goTo, linkTo, route } from '../shell/route.ts';
import { kinds } from '../value/elements.ts';
import { Disks } from './disks.tsx';
import { barColumn, Fault, limits, numberColumn, Section } from './parts.tsx';

/** The periods of the growth, in minutes. The first is the default. */
const periods = [
  { value: '60', title: '1 h' },
  { value: '10', title: '10 min' },
] as const;

/** What fills the disks, as in `kvraft du`. */
export function StorageView() {
  const { fields } = route.value;
  const { in: prefix = '' } = fields;
  const name = nameOfKey(prefix);
  const minutes = periods.find(({ value }) => value === fields['minutes'])?.value ?? periods[0].value;
  const limit = limits.find(({ value }) => value === fields['limit'])?.value ?? limits[0].value;
  // A scan reads all keys, so it is repeated only on request.
  const [revision, setRevision] = useState(0);
  const rescan = (): void => setRevision((last) => last + 1);
  const path = `v1/cluster/usage?prefix=${prefix}&depth=1&limit=${limit}&sinceMs=${Number(minutes) * 60_000}`;
  const { data: usage, fault, isLoading } = useReport<KeyUsage>(path, { revision });
  return (
    <div class="diagnosis">
      <h1>Storage</h1>
      <Disks onCompacted={rescan} />
      <Section
        title="Keys"
        about={
          <Crumbs
            prefix={prefix}
            separators="%2F%3A"
            linkOf={(to) => linkTo('storage', { ...fields, in: to })}
          />
        }
        actions={
          <>
            <Choice
              label="Period of the growth"
              options={periods}
              value={minutes}
              onChange={(to) => goTo('storage', { ...fields, minutes: to })}
            />
            <Choice
              label="Number of rows"
              options={limits}
              value={limit}
              onChange={(to) => goTo('storage', { ...fields, limit: to })}
            />
            <Button icon="restart" isBusy={isLoading} onClick={rescan}>
              Scan again
            </Button>
          </>
        }
      >
        <RedisHint
          prefix={prefix}
          onChoose={(database) => goTo('storage', { ...fields, in: prefixOfDatabase(database) + prefix })}
        />
        {!isLoading && <Fault fault={fault} />}
        {isLoading ? (
          <p class="quiet" role="status">
            Loading … A scan takes a few seconds for a million keys.
          </p>
        ) : (
          usage !== null && <Summary usage={usage} />
        )}
      </Section>
      {usage !== null && <Rankings usage={usage} isOld={isLoading} />}
      <InTerminal
        command={`kvraft du${databaseOption(prefix)}${minutes === '60' ? '' : ` --since ${minutes}m`}${name === '' ? '' : ` ${quoted(name)}`}`}
      />
    </div>
  );
}

/** Quotes an argument for a POSIX shell. */
const quoted = (text: string): string =>
  /^[\w/:.][\w/:.-]*$/.test(text)
    ? text
    : `${text.startsWith('-') ? '-- ' : ''}'${text.replaceAll("'", "'\\''")}'`;

const changeText = (bytes: number): string =>
  bytes === 0 ? '–' : `${bytes > 0 ? '+' : '−'}${bytesText(Math.abs(bytes))}`;

function Summary({ usage }: { readonly usage: KeyUsage }) {
  const { total, growthMs, answeredBy, at, isApproximate, isPartial, isStale, prefix } = usage;
  return (
    <>
      {isStale && (
        <Notice tone="warn">
          <strong>These figures may be stale.</strong> Server {answeredBy} is behind or has no leader.{' '}
          <a href={linkTo('cluster')}>See why</a>.
        </Notice>
      )}
      <p>
        <a href={linkTo('keys', { in: keyOf(prefix) })}>{counted(total.keys, 'key')}</a> with{' '}
        {bytesText(total.bytes)}, and {bytesText(total.historyBytes)} of history.{' '}
        {growthMs > 0 &&
          total.growthBytes !== 0 &&
          `${changeText(total.growthBytes)} in the last ${spanText(growthMs)}. `}
        <span class="quiet">
          Scanned by server {answeredBy} at {clockText(at)}.
          {isApproximate && ' The history and growth of small rows are estimates.'}
        </span>
      </p>
      {isPartial && <Notice>Only the keys that you can read are counted.</Notice>}
    </>
  );
}

/** The percent-encoded name in the store. */
const keyOf = ({ key, keyBase64 }: UsageName): string =>
  keyBase64 === undefined ? escapedOfBytes(new TextEncoder().encode(key)) : escapedOf(atob(keyBase64));

/** A prefix leads to its own breakdown, and a key to its value. */
const nameColumn = <Row extends UsageName & { readonly isKey?: boolean }>(title: string): Column<Row> => ({
  title,
  sortBy: ({ key }) => key,
  cell: (row) => {
    const isKey = row.isKey !== false;
    const href = isKey ? linkToKey(keyOf(row)) : linkTo('storage', { ...route.value.fields, in: keyOf(row) });
    return (
      <span class="with-icon">
        <Icon name={isKey ? 'key' : 'folder'} />
        <KeyName name={keyOf(row)} href={href} />
      </span>
    );
  },
});

const size = { title: 'Size', valueOf: (row: { readonly bytes: number }) => row.bytes, textOf: bytesText };
const keys = { title: 'Keys', valueOf: (row: PrefixUsage) => row.keys, textOf: countText };
const history = { title: 'History', valueOf: (row: PrefixUsage) => row.historyBytes, textOf: bytesText };
const growth = { title: 'Growth', valueOf: (row: PrefixUsage) => row.growthBytes, textOf: changeText };

const typeColumn: Column<LargeKey> = {
  title: 'Type',
  isMinor: true,
  sortBy: ({ type }) => type,
  cell: ({ type, elements }) =>
    type === 'string' ? 'String' : `${kinds[type].title}, ${counted(elements ?? 0, 'element')}`,
};

/** A Redis database is left out if its prefixes are listed, so that no row contains another. */
const withoutParents = (rows: readonly PrefixUsage[]): readonly PrefixUsage[] =>
  rows.filter(({ level }, at) => (rows[at + 1]?.level ?? 0) <= level);

function Rankings({ usage, isOld }: { readonly usage: KeyUsage; readonly isOld: boolean }) {
  const { growing, largestKeys, growthMs, recentMs } = usage;
  const prefixes = withoutParents(usage.prefixes);
  const recent = {
    title: `Last ${spanText(recentMs)}`,
    valueOf: (row: PrefixUsage) => row.recentGrowthBytes,
    textOf: changeText,
  };
  const rowKey = (row: PrefixUsage): string => `${row.isKey} ${keyOf(row)}`;
  return (
    <div class={`diagnosis-grid ${isOld ? 'is-old' : ''}`}>
      <Section title="Largest prefixes">
        <Table
          label="Largest prefixes"
          columns={[
            nameColumn<PrefixUsage>('Prefix'),
            barColumn<PrefixUsage>(size, prefixes),
            numberColumn(keys, true),
            numberColumn(growth, true),
          ]}
          rows={prefixes}
          keyOf={rowKey}
          sortedBy="Size"
          empty="No further prefixes."
        />
      </Section>
      <Section title="Growing" about={growthMs > 0 ? `In the last ${spanText(growthMs)}.` : undefined}>
        <Table
          label="Growing"
          columns={[
            nameColumn<PrefixUsage>('Prefix or key'),
            barColumn(growth, growing),
            numberColumn(recent, true),
          ]}
          rows={growing}
          keyOf={rowKey}
          empty={growthMs > 0 ? 'Nothing has grown.' : 'Growth is measured from the history, which is empty.'}
        />
      </Section>
      <Section title="Largest keys">
        <Table
          label="Largest keys"
          columns={[nameColumn<LargeKey>('Key'), barColumn<LargeKey>(size, largestKeys), typeColumn]}
          rows={largestKeys}
          keyOf={keyOf}
          sortedBy="Size"
          empty="No keys."
        />
      </Section>
      <Section title="Most history" about="Previous values, which compaction discards.">
        <Table
          label="Most history"
          columns={[
            nameColumn<PrefixUsage>('Prefix or key'),
            barColumn(history, usage.history),
            numberColumn<PrefixUsage>(size, true),
          ]}
          rows={usage.history}
          keyOf={rowKey}
          sortedBy="History"
          empty="No history."
        />
      </Section>
    </div>
  );
}
