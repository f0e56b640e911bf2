import { expect, jest, test } from '@jest/globals'
import { runAtOnce, SeededRandom } from '@sluice/foundation'
import { TextMatcher } from '../src/text-matcher.js'
import { previewOf } from '../src/value-preview.js'

const matches = (text: string, value: Buffer, stepBytes?: number): boolean =>
  runAtOnce(new TextMatcher(text, stepBytes).matches(value))

test.each([
  ['Müller', '"Müller"', true],
  ['Müller', '"M\\u00fcller"', true],
  ['Müller', '"\\u004D\\u00FCller"', true],
  ['Müller', JSON.stringify('"M\\u00fcller"'), true],
  ['a😀', '"a\\ud83d\\ude00"', true],
  ['a/b&c', '"a\\/b\\u0026c"', true],
  ['"a"\nb', JSON.stringify('"a"\nb'), true],
  ['C:\\new', JSON.stringify('C:\\new'), true],
  ['"to":"ü"', '{"to":"\\u00fc"}', true],
  ['ü', '\\x \\u12 \\u00fc \\', true],
  ['müller', '"M\\u00fcller"', false],
  ['ab', '"a\\nb"', false],
])('a search for %j in %s returns %s', (text, value, isFound) => {
  expect(matches(text, Buffer.from(value))).toBe(isFound)
})

/** The value as it is, and after each round of `JSON.parse`, which is how version 0.7.0 searched. */
function decodingsOf(value: Buffer): readonly string[] {
  const decode = (text: string): string =>
    text.replace(/(?:\\(?:u[0-9a-fA-F]{4}|["\\/bfnrt]))+/g, (run) => JSON.parse(`"${run}"`) as string)
  return [value.toString(), decode(value.toString()), decode(decode(value.toString()))]
}

const PIECES = [
  ...String.raw`\ \ \ \\ \u u " / b f n r t x 0 00 5c 005C 0075 00fc d83d DE00 \ud83d \ude00 \u005c ü 😀 尀 Ŝ`.split(
    ' ',
  ),
  '\n',
]
  .map((piece) => Buffer.from(piece))
  .concat([Buffer.of(0xc3), Buffer.of(0x80), Buffer.of(0xf0, 0x9f), Buffer.of(0)])

test.each([1, 2, 3])(
  'seed %i: a search finds exactly what JSON.parse reveals, with steps of any size',
  (seed) => {
    const random = new SeededRandom(seed)
    const randomValue = (): Buffer =>
      Buffer.concat(Array.from({ length: 1 + random.below(12) }, () => PIECES[random.below(PIECES.length)]!))
    const wrong = []
    const counts = { found: 0, absent: 0 }
    for (let round = 0; round < 10_000; round++) {
      const value = randomValue()
      const source = decodingsOf(random.below(2) === 0 ? value : randomValue())[random.below(3)]!
      const start = random.below(source.length)
      const text = source.slice(start, start + 1 + random.below(6))
      const isEscaped =
        value.includes('\\') && decodingsOf(value).some((one, i) => i > 0 && one.includes(text))
      const isFound = value.includes(text) || isEscaped
      counts[isFound ? 'found' : 'absent']++
      for (const stepBytes of round % 4 === 0 ? [undefined, 1 + random.below(8)] : [undefined])
        if (matches(text, value, stepBytes) !== isFound)
          wrong.push({ text, stepBytes, value: value.toString('hex') })
    }
    expect(wrong).toEqual([])
    expect(Math.min(counts.found, counts.absent)).toBeGreaterThan(2000)
  },
)

test.each([
  ['plain', 'aü😀'],
  ['escaped', String.raw`a\u00fc\ud83d\ude00`],
  ['twice escaped', String.raw`a\\u00fc\u005cud83d\\ude00`],
])('%s text is found wherever a step of a large value ends', (_, written) => {
  const missed = Array.from({ length: 40 }, (__, i) => 64 * 1024 - i).filter(
    (start) => !matches('aü😀', Buffer.from(`${'x'.repeat(start)}${written}${'x'.repeat(100)}`)),
  )
  expect(missed).toEqual([])
})

test.each([
  ['plain', 'x', 32],
  ['escaped', '\\', 64],
])('a search reads 1 MiB of %s text in steps of 32 KiB', (_, character, stepCount) => {
  const sizes = [...new TextMatcher('absent').matches(Buffer.alloc(1024 * 1024, character))]
  expect([sizes.length + 1, Math.max(...sizes)]).toEqual([stepCount, 32])
})

test('a search parses no JSON, and leaves the value unchanged', () => {
  const text = JSON.stringify(JSON.stringify(JSON.stringify([{ state: 'paid' }])))
  const value = Buffer.from(text)
  const parse = jest.spyOn(JSON, 'parse')
  const isFound = matches('"state":"paid"', value)
  const parseCount = parse.mock.calls.length
  parse.mockRestore()
  expect([isFound, parseCount, value.toString()]).toEqual([true, 0, text])
})

test.each([252, 253, 255, 256])('a preview has no part of a character that starts at byte %i', (start) => {
  const before = 'a'.repeat(start)
  expect(previewOf(Buffer.from(`${before}😀😀`))).toBe(start === 252 ? `${before}😀` : before)
})
