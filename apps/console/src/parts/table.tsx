import type { ComponentChildren } from 'preact'

export interface Column<Row> {
  readonly name: string
  readonly isNumber?: boolean
  readonly cell: (row: Row) => ComponentChildren
}

interface TableParts<Row> {
  /** The table's caption, which is also its label for screen readers. */
  readonly caption: string
  readonly columns: readonly Column<Row>[]
  readonly rows: readonly Row[]
  readonly keyOf: (row: Row) => string | number
  readonly isAlarm?: (row: Row) => boolean
  /** The text to show when there are no rows. */
  readonly nothing: string
}

export function Table<Row>({ caption, columns, rows, keyOf, isAlarm, nothing }: TableParts<Row>) {
  if (rows.length === 0) return <p class="nothing">{nothing}</p>
  return (
    <div class="scrolls" tabIndex={0} role="region" aria-label={caption}>
      <table>
        <caption>{caption}</caption>
        <thead>
          <tr>
            {columns.map(({ name, isNumber }) => (
              <th key={name} scope="col" class={isNumber ? 'number' : ''}>
                {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={keyOf(row)} class={isAlarm?.(row) ? 'alarm' : ''}>
              {columns.map(({ name, isNumber, cell }) => (
                <td key={name} class={isNumber ? 'number' : ''}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}
