import { CsvError, parse } from 'csv-parse/sync'
import { CsvColumns } from './csv-columns.js'
import { declaredDelimiter, DELIMITERS, detectDelimiter } from './csv-delimiter.js'
import { RECORD_LENGTH_MAX, type RecordParser } from './record-reader.js'
import type { Line } from './text-lines.js'

export interface CsvOptions {
  readonly delimiter?: string
  /** Column names for an input without a header. */
  readonly columns?: readonly string[]
  readonly skipLines?: number
  readonly literalQuotes?: true
}

export type HeaderListener = (names: readonly string[], line: number) => void

interface CsvParserOptions extends CsvOptions {
  readonly onHeader?: HeaderListener | undefined
}

interface Row {
  readonly fields: readonly string[]
  /** The row's text, with its line ending. */
  readonly source: string
}

const QUOTE_HINT =
  'Quote the whole field and double the quotes in it, or add --literal-quotes if no field is quoted'
const REASONS: Partial<Record<CsvError['code'], string>> = {
  CSV_QUOTE_NOT_CLOSED: 'a quote is not closed before the input ends',
  CSV_INVALID_CLOSING_QUOTE: `a quote is not closed, or text follows the closing quote. ${QUOTE_HINT}`,
  INVALID_OPENING_QUOTE: `an unquoted field contains a quote. ${QUOTE_HINT}`,
}
const FIRST_LINE = /^[^\r\n]*(?:\r\n?|\n|$)/
const BLANK = /^[ \t\r\n]*$/

/**
 * Converts each row of CSV text to a JSON object with string values. It parses the complete lines of each chunk,
 * because csv-parse's stream holds a row back until more input arrives.
 */
export class CsvParser implements RecordParser {
  readonly #options: CsvParserOptions
  readonly #hasQuoting: boolean
  readonly #lengthMax: number
  #delimiter: string | undefined
  #columns: CsvColumns | undefined
  #hasFirstRow = false
  /** Complete lines that are not converted yet. Between chunks, they are one row with an open quote. */
  #lines = ''
  /** The number of the first of those lines. */
  #rowNumber = 1
  #unterminated = ''
  #isAfterCr = false

  constructor(options: CsvParserOptions, lengthMax = RECORD_LENGTH_MAX) {
    this.#options = options
    this.#hasQuoting = options.literalQuotes !== true
    this.#lengthMax = lengthMax
    this.#delimiter = options.delimiter
    this.#columns = options.columns && new CsvColumns(options.columns)
  }

  get lineNumber(): number {
    return this.#rowNumber + lineEndCount(this.#lines)
  }

  *write(chunk: string): Iterable<Line> {
    const isQuoted = this.#lines !== ''
    const text = this.#isAfterCr && !isQuoted ? chunk.replace(/^\n/, '') : chunk
    this.#isAfterCr = chunk.endsWith('\r')
    const end = Math.max(text.lastIndexOf('\n'), text.lastIndexOf('\r')) + 1
    if (end > 0) {
      const added = this.#unterminated + text.slice(0, end)
      this.#lines += added
      this.#unterminated = ''
      // Parsing an open field again for every chunk would take quadratic time.
      if (!isQuoted || added.replaceAll('""', '').includes('"')) yield* this.#convert({ isLast: false })
    }
    this.#unterminated += text.slice(end)
    if (this.#lines.length + this.#unterminated.length > this.#lengthMax)
      throw new Error(
        `line ${this.#rowNumber}: the row is longer than ${this.#lengthMax} characters; check that its quotes are closed`,
      )
  }

  end(): Iterable<Line> {
    this.#lines += this.#unterminated
    return this.#convert({ isLast: true })
  }

  *#convert({ isLast }: { readonly isLast: boolean }): Iterable<Line> {
    this.#skipLines()
    if (!this.#hasFirstRow) this.#chooseDelimiter()
    const { rows, error } = this.#parse()
    for (const { fields, source } of rows) {
      const number = this.#rowNumber
      this.#advance(source)
      if (BLANK.test(source) || fields.every((field) => field === '')) continue
      if (this.#columns === undefined) {
        this.#columns = new CsvColumns(fields, number)
        this.#options.onHeader?.(fields, number)
      } else yield this.#columns.toLine(fields, number)
    }
    if (error !== undefined && (isLast || error.code !== 'CSV_QUOTE_NOT_CLOSED'))
      throw new Error(`line ${this.#rowNumber}: ${REASONS[error.code] ?? error.message}`, { cause: error })
  }

  /** Skips blank lines and those of `--skip-lines`, which need not be valid CSV. */
  #skipLines(): void {
    while (this.#lines !== '') {
      const [line] = FIRST_LINE.exec(this.#lines)!
      if (this.#rowNumber > (this.#options.skipLines ?? 0) && !BLANK.test(line)) return
      this.#advance(line)
    }
  }

  #chooseDelimiter(): void {
    const [first] = this.#parse({ to: 1 }).rows
    if (first === undefined) return
    const row = { number: this.#rowNumber, text: first.source.replace(/\r?\n?$/, '') }
    const declared = declaredDelimiter(row.text)
    this.#delimiter ??= declared ?? detectDelimiter(row, this.#hasQuoting, this.#options.columns?.length)
    this.#hasFirstRow = true
    if (declared === undefined) return
    if (declared !== this.#delimiter)
      throw new Error(
        `line ${row.number}: the input declares the delimiter ${JSON.stringify(declared)}, so leave out --delimiter`,
      )
    this.#advance(first.source)
  }

  #advance(source: string): void {
    this.#lines = this.#lines.slice(source.length)
    this.#rowNumber += lineEndCount(source)
  }

  /** Returns the rows before the first error. */
  #parse(limit: { readonly to?: number } = {}): { readonly rows: readonly Row[]; readonly error?: CsvError } {
    const bytes = Buffer.from(this.#lines)
    const rows: Row[] = []
    let start = 0
    try {
      parse(bytes, {
        ...limit,
        // A single-column header may really be a title. Splitting at every delimiter rejects the table below it.
        delimiter: this.#delimiter ?? [...DELIMITERS],
        record_delimiter: ['\r\n', '\n', '\r'],
        quote: this.#hasQuoting,
        relax_column_count: true,
        on_record: (fields: string[], { bytes: end }) => {
          rows.push({ fields, source: bytes.toString('utf8', start, end) })
          start = end
          return null
        },
      })
      return { rows }
    } catch (error) {
      if (error instanceof CsvError) return { rows, error }
      throw error
    }
  }
}

function lineEndCount(text: string): number {
  return text.match(/\r\n?|\n/g)?.length ?? 0
}
