import { Readable } from 'node:stream'
import { describe, expect, test } from '@jest/globals'
import { messageOf, SeededRandom } from '@sluice/foundation'
import { CsvParser } from '../src/commands/remote/produce/csv-parser.js'
import { withFormatWarning } from '../src/commands/remote/produce/format-warning.js'
import { createReader, type InputFlags } from '../src/commands/remote/produce/input-flags.js'
import { JsonArrayParser } from '../src/commands/remote/produce/json-array-parser.js'
import { messageOfLine, type MessageFields } from '../src/commands/remote/produce/message-fields.js'
import { streamInput } from '../src/commands/remote/produce/produce-input.js'
import type { Line } from '../src/commands/remote/produce/text-lines.js'

const SEEDS = Array.from({ length: 100 }, (_, seed) => seed)
const LINE_ENDS = ['\n', '\r\n', '\r']
const CHARACTERS = [
  '0',
  'a',
  'é',
  '€',
  '😀',
  ' ',
  ',',
  ';',
  '\t',
  '|',
  '"',
  '\\',
  ']',
  '{',
  '\ufeff',
  ...LINE_ENDS,
]

const pick = <Item>(random: SeededRandom, items: readonly Item[]): Item => items[random.below(items.length)]!
const wordOf = (random: SeededRandom): string =>
  Array.from({ length: random.below(5) }, () => pick(random, CHARACTERS)).join('')
const lineCountOf = (text: string): number => text.split(/\r\n?|\n/).length

function save(text: string, random: SeededRandom): Buffer {
  const marked = `\ufeff${text}`
  return pick(random, [
    Buffer.from(text),
    Buffer.from(marked),
    Buffer.from(marked, 'utf16le'),
    Buffer.from(marked, 'utf16le').swap16(),
  ])
}

interface Result {
  readonly lines: readonly string[]
  readonly error?: string
}

function readChunks(bytes: Buffer, flags: InputFlags, chunkSize: () => number): Result {
  const lines: string[] = []
  try {
    const reader = createReader(flags)
    for (let at = 0; at < bytes.length;) {
      const end = at + chunkSize()
      for (const { number, text } of reader.write(bytes.subarray(at, end))) lines.push(`${number}:${text}`)
      at = end
    }
    for (const { number, text } of reader.end()) lines.push(`${number}:${text}`)
    return { lines }
  } catch (error) {
    return { lines, error: messageOf(error) }
  }
}

/** Also checks that chunk boundaries change neither the lines nor the error. */
function read(input: string | Buffer, flags: InputFlags, random = new SeededRandom(1)): Result {
  const bytes = typeof input === 'string' ? Buffer.from(input) : input
  const result = readChunks(bytes, flags, () => bytes.length)
  expect(readChunks(bytes, flags, () => 1 + random.below(9))).toEqual(result)
  return result
}

function blocksOf(text: string, flags: InputFlags): AsyncIterable<readonly Line[]> {
  return streamInput(Readable.from([Buffer.from(text)]), () => createReader(flags)).blocks(
    new AbortController().signal,
  )
}

describe('--csv', () => {
  test.each(SEEDS)(
    'seed %i: a table keeps its values however it is saved, and an extra quote is rejected',
    (seed) => {
      const random = new SeededRandom(seed)
      const delimiter = pick(random, [',', ';', '\t', '|'])
      const lineEnd = pick(random, LINE_ENDS)
      const rowOf = (fields: readonly string[]): string =>
        fields
          .map((field) =>
            /[",;|\s]/.test(field) || random.below(4) === 0 ? `"${field.replaceAll('"', '""')}"` : field,
          )
          .join(delimiter)
      const names = Array.from({ length: 1 + random.below(4) }, (_, i) => `c${i}${wordOf(random)}`)
      const header = pick(random, ['', lineEnd, `sep=${delimiter}${lineEnd}`]) + rowOf(names) + lineEnd
      let text = header
      const lines: string[] = []
      for (let i = random.below(12); i > 0; i--) {
        text += pick(random, ['', '', lineEnd, rowOf(names.map(() => '')) + lineEnd])
        const fields = names.map(() => wordOf(random))
        if (fields.join('') !== '')
          lines.push(
            `${lineCountOf(text)}:${JSON.stringify(Object.fromEntries(names.map((name, at) => [name, fields[at]])))}`,
          )
        text += rowOf(fields) + (i > 1 ? lineEnd : pick(random, ['', lineEnd]))
      }
      expect(read(save(text, random), { csv: true }, random)).toEqual({ lines })

      const at = header.length + random.below(text.length - header.length + 1)
      expect(read(`${text.slice(0, at)}"${text.slice(at)}`, { csv: true }, random).error).toMatch(
        /^line \d+: /,
      )
    },
  )

  test.each<[string, InputFlags, string[]]>([
    ['__proto__,2,1\n007, 1e3 ,', {}, ['2:{"__proto__":"007","2":" 1e3 ","1":""}']],
    [';;;\na;b;;\n1,5;2;;', {}, ['3:{"a":"1,5","b":"2"}']],
    ['"sep=:"\na:b,c\r\n1:2\r', {}, ['3:{"a":"1","b,c":"2"}']],
    ['a;b,c\n1;2', { delimiter: ';' }, ['2:{"a":"1","b,c":"2"}']],
    ['5" disks\r\n\r\na\r\n1', { skipLines: 1 }, ['4:{"a":"1"}']],
    ['1,5\t\t2', { columns: ['a', '', 'b'] }, ['1:{"a":"1,5","b":"2"}']],
    ['a\tb\n"x"\t5"\n', { literalQuotes: true }, ['2:{"a":"\\"x\\"","b":"5\\""}']],
    ['a,b\n', {}, []],
    ['', {}, []],
  ])('reads %j with %j', (text, flags, lines) => {
    expect(read(text, { csv: true, ...flags })).toEqual({ lines })
  })

  test.each<[string, InputFlags, number, string]>([
    ['a,a\n1,2', {}, 0, 'line 1: the header has the name "a" twice'],
    ['1,2', { columns: ['a', 'a'] }, 0, '--columns has the name "a" twice'],
    [',a\n0,1', {}, 0, 'line 2: column 1 has a value, but no name'],
    ['a,b\r\n"1\r\n",2\r\n3', {}, 1, 'line 4: the row has 1 field, but the header on line 1 has 2'],
    ['a,b\n1,2,', {}, 0, 'line 2: the row has 3 fields'],
    ['Title\na;b\n1;2', {}, 0, 'line 2: the row has 2 fields'],
    ['a,b\n1,2\n3,"4\n5,6\n', {}, 1, 'line 3: a quote is not closed'],
    ['a,b\n1,2\n3,"4\n5,"6"\n', {}, 1, 'line 3: a quote is not closed'],
    ['a,b\n1,2\n3,4"\n5,6"\n', {}, 1, 'line 3: an unquoted field contains a quote'],
    ['a;b,c\n1;2,3', {}, 0, 'line 1: the delimiter could be "," or ";"'],
    ['sep=;\na', { delimiter: ',' }, 0, 'line 1: the input declares the delimiter ";"'],
    ['a\r1\r\xe9', {}, 1, 'line 3: invalid UTF-8; if the input is Windows-1252'],
    ['a\n\x81', { encoding: 'windows-1252' }, 0, 'line 2: invalid Windows-1252'],
    ['a\n"1\r\n2\n\xe9"', {}, 0, 'line 4: invalid UTF-8'],
  ])('rejects %j with %j after %i rows', (bytes, flags, count, reason) => {
    const { lines, error } = read(Buffer.from(bytes, 'latin1'), { csv: true, ...flags })
    expect(error).toContain(reason)
    expect(lines).toHaveLength(count)
  })

  test.each([
    ['windows-1252', Buffer.from('a\n\x80\x93\xe9\x9f', 'latin1')],
    ['windows-1252', Buffer.from('\ufeffa\n€“éŸ')],
    ['utf-16le', Buffer.from('a\n€“éŸ', 'utf16le')],
  ] as const)('decodes %s', (encoding, bytes) => {
    expect(read(bytes, { csv: true, encoding })).toEqual({ lines: ['2:{"a":"€“éŸ"}'] })
  })

  test('a row, a stray quote and an overlong row do not wait for more input', () => {
    expect([...new CsvParser({}).write('a\n1\n')]).toHaveLength(1)
    expect(() => [...new CsvParser({}).write('a\n1"\n')]).toThrow('line 2: an unquoted field')
    expect(() => [...new CsvParser({}, 5).write('a\n"1\n2\n3\n')]).toThrow('line 2: the row is longer than 5')
  })

  test('a chunk with long column names is split into blocks', async () => {
    const sizes: number[] = []
    for await (const block of blocksOf('a'.repeat(100_000) + '\n1'.repeat(50), { csv: true }))
      sizes.push(block.length)
    expect(sizes).toEqual([21, 21, 7, 1])
  })
})

describe('--json-array', () => {
  function tokensOf(random: SeededRandom, depth: number): string[] {
    const kind = random.below(depth === 0 ? 2 : 4)
    if (kind === 0) return [JSON.stringify(wordOf(random))]
    if (kind === 1)
      return [pick(random, ['9007199254740993', '1.50', '-0', '1E+400', 'null', '"\\u00e9\\/"'])]
    const members = Array.from({ length: random.below(4) }, (_, i) => [
      ...(i === 0 ? [] : [',']),
      ...(kind === 2 ? [] : [pick(random, ['"a b"', '"2"', '"1"', '"__proto__"']), ':']),
      ...tokensOf(random, depth - 1),
    ]).flat()
    return kind === 2 ? ['[', ...members, ']'] : ['{', ...members, '}']
  }

  function isArray(text: string): boolean {
    try {
      return Array.isArray(JSON.parse(text))
    } catch {
      return false
    }
  }

  test.each(SEEDS)('seed %i: elements keep their tokens, and only valid arrays are accepted', (seed) => {
    const random = new SeededRandom(seed)
    const space = (): string => pick(random, ['', '', '  ', '\t', ...LINE_ENDS])
    let text = `${space()}[${space()}`
    const lines: string[] = []
    for (let i = random.below(8); i > 0; i--) {
      const tokens = tokensOf(random, 3)
      lines.push(`${lineCountOf(text)}:${tokens.join('')}`)
      text += tokens.map((token) => token + space()).join('') + (i > 1 ? `,${space()}` : '')
    }
    text += ']'
    expect(read(save(text + space(), random), { jsonArray: true }, random)).toEqual({ lines })

    const at = random.below(text.length)
    const truncated = read(text.slice(0, at), { jsonArray: true }, random)
    expect(truncated.error).toMatch(/^line \d+/)
    expect(truncated.lines).toEqual(lines.slice(0, truncated.lines.length))
    const changed =
      text.slice(0, at) + pick(random, ['', ' ', ',', '"', '\\', '[', ']', '}']) + text.slice(at + 1)
    expect(read(changed, { jsonArray: true }, random).error === undefined).toBe(isArray(changed))
  })

  test.each([
    ['', 0, 'the input is empty'],
    ['{"a":[1]}', 0, 'line 1: expected a JSON array'],
    ['[1]\n[2]', 1, 'line 2: unexpected text after the array'],
    ['[1,\n]', 1, 'line 2: expected an element before "]"'],
    ['[1,\n23', 1, 'line 2, element 2: the input ends before the array is closed'],
    ['[1,2\n\n3]', 1, 'line 3, element 2: invalid JSON'],
    ['[{\n"a":"b\n}]', 0, 'line 2, element 1: invalid JSON: a string is not closed'],
  ])('rejects %j after %i elements', (text, count, reason) => {
    const { lines, error } = read(text, { jsonArray: true })
    expect(error).toContain(reason)
    expect(lines).toHaveLength(count)
  })

  test('the length of an element is bounded, but not that of the line', () => {
    expect(() => [...new JsonArrayParser(5).write('[1,2,3,[4,5,6')]).toThrow(
      'line 1, element 4: the element is longer than 5',
    )
  })
})

describe('--key-field and --time-field', () => {
  const fieldsOf = (text: string): MessageFields =>
    messageOfLine(text, { headers: {}, isJson: false, keyField: '__proto__', timeField: 'at' })

  test.each([
    ['"007"', '007'],
    ['9007199254740993', '9007199254740993'],
    ['9007199254740993.0', '9007199254740993'],
    ['12.0', '12'],
    ['1.2E+1', '12'],
    ['1200e-2', '12'],
    ['1200', '1200'],
    ['"12.0"', '12.0'],
    ['-0.0', '0'],
    ['-0.0150', '-0.015'],
    ['10e999999999', '1e1000000000'],
    ['true', 'true'],
    ['null', undefined],
  ])('the field %s gives the key %s', (source, key) => {
    const message = `{"__proto__":${source},"at":"1970-01-01T00:00:01Z"}`
    expect(fieldsOf(message)).toEqual({ message, key, timestamp: 1000 })
  })

  test('match a CSV column whatever its case and spaces, unless several columns match', () => {
    const format = { headers: {}, isJson: false, isCsv: true, keyField: 'id', timeField: 'At ' }
    const at = '"at":"1970-01-01T00:00:01Z"'
    expect(messageOfLine(`{" ID ":"7",${at}}`, format)).toMatchObject({ key: '7', timestamp: 1000 })
    expect(messageOfLine(`{"ID":"7","id":"8",${at}}`, format).key).toBe('8')
    expect(() => messageOfLine(`{"ID":"7","Id":"8",${at}}`, format)).toThrow(
      'matches the columns ["ID","Id"]',
    )
    expect(() => messageOfLine(`{"ID":"7",${at}}`, { ...format, isCsv: false })).toThrow('"id" is missing')
  })

  test.each([
    ['[1]', 'need a JSON object'],
    ['{"a":1}', 'the field "__proto__" is missing; found ["a"]'],
    ['{"__proto__":[]}', 'must not be an object or an array'],
    ['{"__proto__":1,"at":"1700000000"}', 'too small for milliseconds'],
    ['{"__proto__":1,"at":"2026-02-28 09:30"}', 'with a time zone'],
  ])('%s is rejected', (text, reason) => {
    expect(() => fieldsOf(text)).toThrow(reason)
  })
})

test.each<[string, string, string[]]>([
  [JSON.stringify([{ a: 1 }, { a: 'x' }], null, 2), '', ['a JSON array']],
  ['[{"a":1},\n{"a":2}]', '', ['a JSON array']],
  ['[1,2]', 'a.json', ['a JSON array']],
  ['{\n"a": 1\n}', '', ['indented JSON']],
  ['id;"full name"\n1;"a;\nb"\n2;"c\nd\ne"', '', ['CSV']],
  ['sep=\t\na', '', ['CSV']],
  ['1,2', 'A.CSV', ['CSV']],
  ['', 'a.csv', []],
  ['[1,2]', '', []],
  ['[1,"["]\n[3,4]', 'a.json', []],
  ['{"a":1,"b":2}\n{"a":3,"b":4}', 'a.json', []],
  ['"a,b"\n"c,d"', '', []],
  ['[INFO] a,b\n[WARN] c,d', '', []],
  ['[2026-02-28 09:30:00,123] {\n"a": 1\n}', '', []],
  ['[1] [\n2\n]', '', []],
  ['[    0.000000] Linux\n[    0.100000] CPU', '', []],
  ['21:52:23\tINFO\tx\n21:52:24\tWARN\ty', '', []],
  ['INFO|started\nINFO|stopped', '', []],
  ['Hello, Alice\nGoodbye, Bob', '', []],
])('the lines %j of the file %j cause the warnings %j', async (text, path, formats) => {
  const warnings: string[] = []
  const lines: Line[] = []
  for await (const block of withFormatWarning(blocksOf(text, {}), path, (warning) => warnings.push(warning)))
    lines.push(...block)
  expect(lines.map((line) => line.text).join('\n')).toBe(text)
  expect(warnings.map((warning) => /looks like (.*?),/.exec(warning)?.[1])).toEqual(formats)
})
