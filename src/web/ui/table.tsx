import { Fragment, type ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { Icon } from './icon.tsx';

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  /** Right-aligns the column so that digits line up. */
  readonly isNumber?: boolean;
  /** Hides the column on narrow screens. */
  readonly isMinor?: boolean;
  /** Makes the column sortable by this value. Numeric columns start with the highest, and others with the lowest. */
  readonly sortBy?: (row: Row) => number | string;
}

interface TableProps<Row> {
  /** The table's accessible name. */
  readonly label: string;
  /** The first column is the row header. */
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row) => string | number;
  /** The title of the column by which the rows are sorted until the user chooses one. Default: the given order. */
  readonly sortedBy?: string;
  /** The key of the row whose details are open. */
  readonly current?: string | number | null;
  /** The details of the current row, which are shown below it. */
  readonly details?: (row: Row) => ComponentChildren;
  /** The content to show when there are no rows. */
  readonly empty: ComponentChildren;
}

interface Order {
  readonly title: string;
  readonly isDescending: boolean;
}

const collator = new Intl.Collator('en', { numeric: true });

const compare = (a: number | string, b: number | string): number =>
  typeof a === 'number' && typeof b === 'number' ? a - b : collator.compare(String(a), String(b));

const firstOrderOf = <Row,>({ title, isNumber = false }: Column<Row>): Order => ({
  title,
  isDescending: isNumber,
});

function sorted<Row>(
  rows: readonly Row[],
  columns: readonly Column<Row>[],
  order: Order | null,
): readonly Row[] {
  const sortBy = columns.find(({ title }) => title === order?.title)?.sortBy;
  if (order === null || sortBy === undefined) return rows;
  return rows.toSorted((a, b) => compare(sortBy(a), sortBy(b)) * (order.isDescending ? -1 : 1));
}

const classOf = <Row,>({ isNumber = false, isMinor = false }: Column<Row>): string =>
  `${isNumber ? 'number' : ''} ${isMinor ? 'is-minor' : ''}`;

export function Table<Row>(props: TableProps<Row>) {
  const { label, columns, rows, keyOf, sortedBy, current = null, details, empty } = props;
  const [chosen, setChosen] = useState<Order | null>(null);
  const order = chosen ?? columns.filter(({ title }) => title === sortedBy).map(firstOrderOf)[0] ?? null;
  return (
    <div class="table-frame" role="region" aria-label={label} tabIndex={0}>
      <table class="table">
        <thead>
          <tr>
            {columns.map((column) => (
              <Heading key={column.title} column={column} order={order} onSort={setChosen} />
            ))}
          </tr>
        </thead>
        <tbody>
          {sorted(rows, columns, order).map((row) => (
            <Fragment key={keyOf(row)}>
              <tr aria-current={keyOf(row) === current || undefined}>
                {columns.map((column, at) =>
                  at === 0 ? (
                    <th key={column.title} scope="row" class={classOf(column)}>
                      {column.cell(row)}
                    </th>
                  ) : (
                    <td key={column.title} class={classOf(column)}>
                      {column.cell(row)}
                    </td>
                  ),
                )}
              </tr>
              {details !== undefined && keyOf(row) === current && (
                <tr class="table-details">
                  <td colSpan={columns.length}>{details(row)}</td>
                </tr>
              )}
            </Fragment>
          ))}
        </tbody>
      </table>
      {rows.length === 0 && <div class="table-empty">{empty}</div>}
    </div>
  );
}

interface HeadingProps<Row> {
  readonly column: Column<Row>;
  readonly order: Order | null;
  readonly onSort: (order: Order) => void;
}

function Heading<Row>({ column, order, onSort }: HeadingProps<Row>) {
  const { title, sortBy } = column;
  const own = order?.title === title ? order : null;
  const direction = own?.isDescending === true ? 'descending' : 'ascending';
  return (
    <th scope="col" class={classOf(column)} aria-sort={own === null ? undefined : direction}>
      {sortBy === undefined ? (
        title
      ) : (
        <button
          type="button"
          class="table-sort"
          onClick={() =>
            onSort(own === null ? firstOrderOf(column) : { title, isDescending: !own.isDescending })
          }
        >
          {title}
          <Icon name="down" size={12} />
        </button>
      )}
    </th>
  );
}
