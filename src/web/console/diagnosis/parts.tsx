/** What the views of load, slow requests and storage have in common. */
import type { ComponentChildren } from 'preact';
import type { ClientIdentity, NamedKey } from '../../../api/http/top.ts';
import { Notice, type Column } from '../../ui/index.ts';
import { isReached, textOfError } from '../api/request.ts';
import { KeyName, linkToKey } from '../keys/key-name.tsx';
import { textOfKey } from '../keys/key-text.ts';
import { storeKeyOf } from '../keys/redis-names.ts';
import './diagnosis.css';

interface SectionProps {
  readonly title: string;
  readonly about?: ComponentChildren;
  readonly actions?: ComponentChildren;
  readonly children: ComponentChildren;
}

export const Section = ({ title, about, actions, children }: SectionProps) => (
  <section class="diagnosis-section">
    <div class="section-head">
      <h2>{title}</h2>
      {about !== undefined && <div class="quiet">{about}</div>}
      {actions !== undefined && <div class="diagnosis-choices">{actions}</div>}
    </div>
    {children}
  </section>
);

/** The banner above the page reports an unreachable server. */
export const Fault = ({ fault }: { readonly fault: unknown }) =>
  fault === null || !isReached.value ? null : <Notice tone="bad">{textOfError(fault)}</Notice>;

/** The column for the key of a request, which may have none. */
export const keyColumn: Column<Partial<NamedKey>> = {
  title: 'Key',
  sortBy: ({ key = '' }) => textOfKey(key),
  cell: (row) => {
    if (row.key === undefined || row.key === '') return '–';
    const name = storeKeyOf({ ...row, key: row.key });
    return <KeyName name={name} href={linkToKey(name)} />;
  },
};

export const Operation = ({
  name,
  script,
}: {
  readonly name: string;
  readonly script?: string | undefined;
}) => (
  <span class="mono operation">
    {name}
    {script !== undefined && (
      <span class="quiet" title={`The script with the SHA-1 ${script}`}>
        {' '}
        {script.slice(0, 8)}
      </span>
    )}
  </span>
);

const protocols: Readonly<Record<string, string>> = { rpc: 'typed client', http: 'HTTP', redis: 'Redis' };

export const protocolText = (protocol: string): string => protocols[protocol] ?? protocol;

/** A client's name if it has one, and its address otherwise. */
export const clientText = ({ name = '', address = '' }: Partial<ClientIdentity>): string =>
  name || address || '–';

export function Client({
  client,
  withUser = false,
}: {
  readonly client: Partial<ClientIdentity>;
  readonly withUser?: boolean;
}) {
  const { name = '', user = '', address = '', protocol = '' } = client;
  const facts = [
    withUser && user !== '' ? `user ${user}` : '',
    protocolText(protocol),
    name === '' ? '' : address,
  ];
  return (
    <>
      <bdi>{clientText(client)}</bdi>
      <bdi class="second-line">{facts.filter((fact) => fact !== '').join(', ')}</bdi>
    </>
  );
}

interface Measure<Row> {
  readonly title: string;
  readonly valueOf: (row: Row) => number;
  readonly textOf: (value: number) => string;
}

/** A sortable column of numbers. */
export const numberColumn = <Row,>(
  { title, valueOf, textOf }: Measure<Row>,
  isMinor = false,
): Column<Row> => ({
  title,
  isNumber: true,
  isMinor,
  sortBy: valueOf,
  cell: (row) => textOf(valueOf(row)),
});

/** A sortable column of numbers with a bar chart, in which the highest of `rows` fills the width. */
export function barColumn<Row>(measure: Measure<Row>, rows: readonly Row[]): Column<Row> {
  const { valueOf, textOf } = measure;
  const highest = Math.max(Number.MIN_VALUE, ...rows.map(valueOf));
  return {
    ...numberColumn(measure),
    cell: (row) => (
      <span class="measure">
        <span class="measure-bar" aria-hidden="true">
          <span style={{ width: `${(Math.max(0, valueOf(row)) / highest) * 100}%` }} />
        </span>
        <span>{textOf(valueOf(row))}</span>
      </span>
    ),
  };
}

/** The choices for the length of a ranking. The first is the default. */
export const limits = [
  { value: '10', title: 'Top 10' },
  { value: '50', title: 'Top 50' },
] as const;
