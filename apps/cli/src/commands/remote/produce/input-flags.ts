import { type Command, InvalidArgumentError, Option } from 'commander'
import { unescapeText } from '../escapes.js'
import { type CsvOptions, CsvParser, type HeaderListener } from './csv-parser.js'
import { type EncodingName, ENCODINGS, InputDecoder } from './input-decoder.js'
import { JsonArrayParser } from './json-array-parser.js'
import type { InputReader } from './produce-input.js'
import { RecordReader } from './record-reader.js'
import { TextLines } from './text-lines.js'
import { parseNatural } from '../quantity.js'

/** The flags that say how a file or standard input is split into messages. */
export interface InputFlags extends CsvOptions {
  readonly csv?: true
  readonly jsonArray?: true
  readonly lines?: true
  readonly encoding?: EncodingName
}

export function addInputOptions(command: Command): Command {
  return command
    .addOption(
      new Option('--csv', 'read CSV, and publish each row as a JSON object with string values').conflicts([
        'json',
        'jsonArray',
        'keySeparator',
      ]),
    )
    .option(
      '--delimiter <char>',
      'with --csv: field separator (default: a comma, semicolon, tab or pipe is detected)',
      parseDelimiter,
    )
    .option(
      '--columns <names>',
      'with --csv: comma-separated column names, for an input without a header',
      (text) => text.split(',').map((name) => name.trim()),
    )
    .option(
      '--skip-lines <count>',
      'with --csv: number of lines to skip at the start, such as a title',
      parseNatural,
    )
    .option('--literal-quotes', 'with --csv: treat quotes as ordinary characters')
    .addOption(
      new Option('--json-array', 'read one JSON array, and publish each element').conflicts('keySeparator'),
    )
    .addOption(
      new Option(
        '--lines',
        'publish each line, without a warning if the input looks like CSV or a JSON array',
      ).conflicts(['csv', 'jsonArray']),
    )
    .addOption(
      new Option(
        '--encoding <name>',
        'encoding of an input without a byte-order mark, if it is not UTF-8',
      ).choices(ENCODINGS),
    )
}

/** @throws Error if a flag would have no effect */
export function checkInputFlags(flags: InputFlags, hasArguments: boolean): void {
  if (
    flags.csv !== true &&
    (flags.delimiter ?? flags.columns ?? flags.skipLines ?? flags.literalQuotes) !== undefined
  )
    throw new Error('--delimiter, --columns, --skip-lines and --literal-quotes need --csv')
  if (hasArguments && (flags.csv ?? flags.jsonArray ?? flags.lines ?? flags.encoding) !== undefined)
    throw new Error(
      '--csv, --json-array, --lines and --encoding cannot be combined with message arguments; to read a file, use --file',
    )
}

export function createReader(flags: InputFlags, onHeader?: HeaderListener): InputReader {
  const decoder = new InputDecoder(flags.encoding)
  if (flags.csv === true) return new RecordReader(decoder, new CsvParser({ ...flags, onHeader }))
  if (flags.jsonArray === true) return new RecordReader(decoder, new JsonArrayParser())
  return new TextLines(decoder)
}

function parseDelimiter(text: string): string {
  const delimiter = unescapeText(text)
  if (/^[^"\r\n\0]$/u.test(delimiter)) return delimiter
  throw new InvalidArgumentError(
    'It must be one character other than a quote or a line break (\\t is a tab).',
  )
}
