import type { ComponentChildren } from 'preact';

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  /** Right-aligns the column so that digits line up. */
  readonly isNumber?: boolean;
  /** Hides the column on narrow screens. */
  readonly isMinor?: boolean;
}

interface TableProps<Row> {
  /** The table's accessible name. */
  readonly label: string;
  /** The first column is the row header. */
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row) => string | number;
  /** The key of the row whose details are open. */
  readonly current?: string | number | null;
  /** The content to show when there are no rows. */
  readonly empty: ComponentChildren;
}

export function Table<Row>({ label, columns, rows, keyOf, current = null, empty }: TableProps<Row>) {
  const classOf = ({ isNumber = false, isMinor = false }: Column<Row>): string =>
    `${isNumber ? 'number' : ''} ${isMinor ? 'is-minor' : ''}`;
  return (
    <div class="table-frame" role="region" aria-label={label} tabIndex={0}>
      <table class="table">
        <thead>
          <tr>
            {columns.map((column) => (
              <th key={column.title} scope="col" class={classOf(column)}>
                {column.title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={keyOf(row)} aria-current={keyOf(row) === current || undefined}>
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
          ))}
        </tbody>
      </table>
      {rows.length === 0 && <div class="table-empty">{empty}</div>}
    </div>
  );
}
