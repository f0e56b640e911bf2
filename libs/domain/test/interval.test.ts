import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { intervalText, parseInterval } from '../src/index.js'

const UNITS_MS = Object.entries({ d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 })

test.each([
  ['1h30m', 5_400_000],
  ['1h0m0s', 3_600_000],
  ['1d', 86_400_000],
  ['1.1h', 3_960_000],
  ['.5s', 500],
  ['+2.m', 120_000],
  ['1s500000\u00B5s', 1500],
  ['1000000ns1000us1000\u03BCs', 3],
])('@every %s is %i ms', (duration, ms) => {
  expect(parseInterval(`@every ${duration}`)).toBe(ms)
})

test.each([
  '',
  '90',
  'h',
  '.h',
  '1h30',
  '1h 30m',
  '-1h',
  '1w',
  '1M',
  '1e3s',
  '1.5ms',
  '1.2.3s',
  '1constructor',
])('@every %j is rejected', (duration) => {
  expect(parseInterval(`@every ${duration}`)).toBeUndefined()
})

test.each([1, 2, 3])(
  'seed %i: a duration is the sum of its terms, is stored in the form of 0.7.0, and is rejected with a stray character',
  (seed) => {
    const random = new SeededRandom(seed)
    for (let run = 0; run < 300; run++) {
      let duration = ''
      let ms = 0
      for (let count = 1 + random.below(4); count > 0; count--) {
        const [unit, unitMs] = UNITS_MS[random.below(UNITS_MS.length)]!
        const whole = 1 + random.below(400)
        const thousandths = unit === 'ms' ? 0 : random.below(2) * random.below(1000)
        duration += `${whole}${thousandths === 0 ? '' : `.${String(thousandths).padStart(3, '0')}`}${unit}`
        ms += whole * unitMs + (thousandths * unitMs) / 1000
      }
      expect([duration, parseInterval(`@every ${duration}`)]).toEqual([duration, ms])
      expect(intervalText(ms)).toMatch(/^@every \d+(?:h|m|s|ms)$/)
      expect(parseInterval(intervalText(ms))).toBe(ms)
      const at = 1 + random.below(duration.length)
      const broken = duration.slice(0, at) + ' -+,x'[random.below(5)]! + duration.slice(at)
      expect([broken, parseInterval(`@every ${broken}`)]).toEqual([broken, undefined])
    }
  },
)
