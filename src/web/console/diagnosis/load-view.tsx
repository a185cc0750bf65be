import { useMemo, useRef, useState } from 'preact/hooks';
import type { ClientLoad, ClientRefusals, CommandLoad, KeyLoad, Load, Top } from '../../../api/http/top.ts';
import { bytesText, countText, perSecondText, spanText } from '../../ui/figures.ts';
import { Button, Choice, Table, type Column } from '../../ui/index.ts';
import { account } from '../api/account.ts';
import { useReport } from '../api/use-report.ts';
import { Chart } from '../cluster/chart.tsx';
import { KeyName } from '../keys/key-name.tsx';
import { textOfKey } from '../keys/key-text.ts';
import { storeKeyOf } from '../keys/redis-names.ts';
import { Advice, InTerminal } from '../shell/command.tsx';
import { goTo, linkTo, route } from '../shell/route.ts';
import { SilentServers } from '../shell/silent-servers.tsx';
import {
  barColumn,
  Client,
  clientText,
  Fault,
  keyColumn,
  limits,
  numberColumn,
  Operation,
  protocolText,
  Section,
} from './parts.tsx';

const POLL_INTERVAL_MS = 2_000;
const CHARTED_S = 120;

/** Named as the values of the route's `sort`. */
const measures = {
  rate: { title: 'Requests', valueOf: (load: Load) => load.perSecond, textOf: perSecondText },
  time: {
    title: 'Time',
    valueOf: (load: Load) => load.busyMsPerSecond,
    textOf: (ms: number) => (ms > 0 && ms < 0.01 ? '< 0.01 ms/s' : `${spanText(ms)}/s`),
  },
  bytes: {
    title: 'Traffic',
    valueOf: (load: Load) => load.bytesPerSecond,
    textOf: (bytes: number) => `${bytesText(Math.round(bytes))}/s`,
  },
} as const;
type Sort = keyof typeof measures;

const writes = { title: 'Writes', valueOf: (load: Load) => load.writesPerSecond, textOf: perSecondText };

/** The options of each field of the URL. The first is the default. */
const choices = {
  sort: [
    { value: 'rate', title: 'Requests' },
    { value: 'time', title: 'Time' },
    { value: 'bytes', title: 'Traffic' },
  ],
  seconds: [
    { value: '60', title: '1 min' },
    { value: '10', title: '10 s' },
  ],
  limit: limits,
} as const;
type Field = keyof typeof choices;

const labels: Readonly<Record<Field, string>> = {
  sort: 'Rank by',
  seconds: 'Period',
  limit: 'Number of rows',
};

const chosen = (field: Field): string =>
  (choices[field].find(({ value }) => value === route.value.fields[field]) ?? choices[field][0]).value;

/** The commands, keys, prefixes and clients that cause the load, as in `kvraft top`. */
export function LoadView() {
  const [isPaused, setPaused] = useState(false);
  const [sort, seconds, limit] = [chosen('sort') as Sort, chosen('seconds'), chosen('limit')];
  const { data: top, fault } = useReport<Top>(
    `v1/cluster/top?seconds=${seconds}&limit=${limit}&sort=${sort}`,
    {
      everyMs: POLL_INTERVAL_MS,
      isPaused,
    },
  );
  return (
    <div class="diagnosis">
      <div class="section-head">
        <div class="grow">
          <h1>Load</h1>
          <p class="quiet">
            Estimated from a sample of {account.value?.manages === true ? 'the' : 'your own'} requests on all
            servers.
          </p>
        </div>
        <div class="diagnosis-choices">
          {(['sort', 'seconds', 'limit'] as const).map((field) => (
            <Choice
              key={field}
              label={labels[field]}
              options={choices[field]}
              value={chosen(field)}
              onChange={(value) => {
                setPaused(false);
                goTo('load', { ...route.value.fields, [field]: value });
              }}
            />
          ))}
          <Button icon={isPaused ? 'play' : 'pause'} onClick={() => setPaused(!isPaused)}>
            {isPaused ? 'Resume' : 'Pause'}
          </Button>
        </div>
      </div>
      <Fault fault={fault} />
      {top === null ? fault === null && <p class="quiet">Loading …</p> : <Rankings top={top} sort={sort} />}
      <InTerminal
        command={`kvraft top${sort === 'rate' ? '' : ` --sort ${sort}`}${seconds === '60' ? '' : ` --since ${seconds}s`}`}
      />
    </div>
  );
}

function Rankings({ top, sort }: { readonly top: Top; readonly sort: Sort }) {
  return (
    <>
      <SilentServers silent={top.silent} what="Its requests are" />
      <Totals total={top.total} />
      {top.refusals.length > 0 && (
        <Section
          title="Refused clients"
          about="In the last ten minutes, with the most recent request of each."
        >
          <Table
            label="Refused clients"
            columns={refusalColumns}
            rows={top.refusals}
            keyOf={(row) => `${row.reason} ${idOfClient(row)}`}
            sortedBy="Refused"
            empty=""
          />
        </Section>
      )}
      {/* A new ranking resets the order of the tables. */}
      <div class="diagnosis-grid" key={sort}>
        <Ranking title="Hot keys" subject={keyColumn} rows={top.keys} keyOf={storeKeyOf} sort={sort} />
        <Ranking title="Prefixes" subject={prefixColumn} rows={top.prefixes} keyOf={storeKeyOf} sort={sort} />
        <Ranking
          title="Commands"
          subject={commandColumn}
          rows={top.commands}
          keyOf={({ protocol, command, script }) => `${protocol} ${command} ${script}`}
          sort={sort}
        />
        <Ranking title="Clients" subject={clientColumn} rows={top.clients} keyOf={idOfClient} sort={sort} />
      </div>
    </>
  );
}

interface RankingProps<Row> {
  readonly title: string;
  readonly subject: Column<Row>;
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row) => string;
  readonly sort: Sort;
}

function Ranking<Row extends Load>({ title, subject, rows, keyOf, sort }: RankingProps<Row>) {
  const columns = [measures.rate, writes, measures.time, measures.bytes].map((measure) =>
    measure === measures[sort] ? barColumn<Row>(measure, rows) : numberColumn<Row>(measure, true),
  );
  return (
    <Section title={title}>
      <Table
        label={title}
        columns={[subject, ...columns]}
        rows={rows}
        keyOf={keyOf}
        sortedBy={measures[sort].title}
        empty="No requests in this period."
      />
    </Section>
  );
}

const idOfClient = ({ name, user, address, protocol }: Omit<ClientLoad, keyof Load>): string =>
  JSON.stringify([name, user, address, protocol]);

const prefixColumn: Column<KeyLoad> = {
  title: 'Prefix',
  sortBy: ({ key }) => textOfKey(key),
  cell: (row) => <KeyName name={storeKeyOf(row)} href={linkTo('keys', { in: storeKeyOf(row) })} />,
};

const commandColumn: Column<CommandLoad> = {
  title: 'Command',
  sortBy: ({ command }) => command,
  cell: ({ command, script, protocol }) => (
    <>
      <Operation name={command} script={script} />
      <span class="second-line">{protocolText(protocol)}</span>
    </>
  ),
};

const clientColumn: Column<Omit<ClientLoad, keyof Load>> = {
  title: 'Client',
  sortBy: clientText,
  cell: (client) => <Client client={client} withUser />,
};

const refusalColumns: readonly Column<ClientRefusals>[] = [
  clientColumn,
  {
    title: 'Reason',
    sortBy: ({ reason }) => reason,
    cell: ({ reason, remedy }) => (
      <>
        <span class="mono">{reason}</span>
        <span class="second-line">
          <Advice text={remedy} />
        </span>
      </>
    ),
  },
  {
    title: 'Command',
    isMinor: true,
    sortBy: ({ command = '' }) => command,
    cell: ({ command = '–' }) => <Operation name={command} />,
  },
  { ...keyColumn, isMinor: true },
  numberColumn({ title: 'Refused', valueOf: ({ count }) => count, textOf: countText }),
  {
    title: 'Last',
    isNumber: true,
    isMinor: true,
    sortBy: ({ ageMs }) => -ageMs,
    cell: ({ ageMs }) => (ageMs < 1_000 ? 'now' : `${spanText(Math.floor(ageMs / 1_000) * 1_000)} ago`),
  },
];

const charts = [
  {
    title: 'Requests',
    lines: [
      { ...measures.rate, title: 'all' },
      { ...writes, title: 'writes' },
    ],
  },
  { title: 'Execution time', lines: [{ ...measures.time, title: 'all servers' }] },
  { title: 'Traffic', lines: [{ ...measures.bytes, title: 'keys and values' }] },
] as const;

const NO_ELECTIONS: readonly number[] = [];

/** Charts the totals that this page has received. Null is a gap, such as a pause. */
function Totals({ total }: { readonly total: Load }) {
  const samples = useRef<readonly { readonly atS: number; readonly load: Load | null }[]>([]);
  const plotted = useMemo(() => {
    const atS = Date.now() / 1_000;
    const kept = samples.current.filter((sample) => sample.atS > atS - CHARTED_S && sample.atS < atS);
    const lastS = kept.at(-1)?.atS ?? atS;
    const gap = atS - lastS > (5 * POLL_INTERVAL_MS) / 1_000 ? [{ atS: lastS + 1, load: null }] : [];
    samples.current = [...kept, ...gap, { atS, load: total }];
    const all = [{ atS: atS - CHARTED_S, load: null }, ...samples.current];
    return charts.map(({ title, lines }) => ({
      title,
      textOf: lines[0].textOf,
      names: lines.map((line, at) => ({ name: line.title, colour: `var(--series-${at + 1})` })),
      lines: {
        times: all.map((sample) => sample.atS),
        values: lines.map(({ valueOf }) => all.map(({ load }) => load && valueOf(load))),
      },
    }));
  }, [total]);
  return (
    <div class="charts">
      {plotted.map((chart) => (
        <Chart
          key={chart.title}
          {...chart}
          elections={NO_ELECTIONS}
          isBytes={chart.textOf === measures.bytes.textOf}
        />
      ))}
    </div>
  );
}
