import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { TextLines } from '../src/commands/remote/produce/text-lines.js'

const linesOf = (pieces: readonly Buffer[], lines = new TextLines()): string[] =>
  [...pieces.flatMap((piece) => lines.write(piece)), ...lines.end()].map(
    ({ number, text }) => `${number}:${text}`,
  )

const utf16be = (text: string): Buffer => Buffer.from(text, 'utf16le').swap16()

const SAVED: Readonly<Record<string, (text: string) => Buffer>> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a mark': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16LE': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'UTF-16BE': (text) => utf16be(`\ufeff${text}`),
}

/** `\u0a00` is `\u000a` with swapped bytes, and `\u0a0a` contains a misaligned line ending. */
const CHARACTERS = ['a', 'é', '€', '😀', ' ', '\t', '\u0a00', '\u0a0a', '\u010a', '\ufeff']

test.each(Array.from({ length: 100 }, (_, seed) => seed))(
  'seed %i: the lines do not depend on the encoding or on chunk boundaries',
  (seed) => {
    const random = new SeededRandom(seed)
    const words = Array.from({ length: random.below(30) }, () =>
      Array.from({ length: random.below(6) }, () => CHARACTERS[random.below(CHARACTERS.length)]!).join(''),
    )
    const wanted = words.flatMap((word, i) => (/^[ \t]*$/.test(word) ? [] : [`${i + 1}:${word}`]))
    for (const [name, save] of Object.entries(SAVED))
      for (const lineEnd of ['\n', '\r\n', '\r'])
        for (const last of ['', lineEnd]) {
          // A leading U+FEFF would count as the byte-order mark.
          if (name === 'UTF-8' && words.join('\n').startsWith('\ufeff')) continue
          const bytes = save(words.join(lineEnd) + last)
          const pieces: Buffer[] = []
          for (let at = 0; at < bytes.length;) {
            const end = at + 1 + random.below(12)
            pieces.push(bytes.subarray(at, end))
            at = end
          }
          expect({ name, lines: linesOf(pieces) }).toEqual({ name, lines: wanted })
        }
  },
)

test.each([
  ['a byte of Latin-1', Buffer.from('fine\ncaf\xe9 au lait\n', 'latin1'), 'line 2: invalid UTF-8'],
  ['a character that is cut off', Buffer.from('fine\r\n\r\n€€').subarray(0, -1), 'line 3: invalid UTF-8'],
  ['UTF-16 without a mark', Buffer.from('ab\n', 'utf16le'), 'line 1: unexpected NUL byte'],
  ['a zero byte behind text', Buffer.from('ab\nc\0\n\xff', 'latin1'), 'line 2: unexpected NUL byte'],
  ['half a pair', Buffer.from('\ufeffab\nc\ud83d!\n', 'utf16le'), 'line 2: invalid UTF-16'],
  ['half a unit', Buffer.from('\ufeffab\ncd', 'utf16le').subarray(0, -1), 'line 2: invalid UTF-16'],
])('%s is rejected with its line', (_what, bytes, message) => {
  expect(() => linesOf([bytes])).toThrow(message)
  expect(() => linesOf([bytes.subarray(0, 5), bytes.subarray(5)])).toThrow(message)
})

test('an overlong line is rejected, which bounds the memory', () => {
  const lines = new TextLines(undefined, 10)
  expect(linesOf([Buffer.from('12345\n1234567890')], lines)).toHaveLength(2)
  expect(() =>
    linesOf([Buffer.from('a\n123456'), Buffer.from('78901')], new TextLines(undefined, 10)),
  ).toThrow('line 2 is longer than 10 bytes')
})
