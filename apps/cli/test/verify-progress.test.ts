import { PassThrough } from 'node:stream'
import { afterEach, expect, jest, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import { nothingFound } from '../src/commands/verify/partition-check.js'
import { showProgress } from '../src/commands/verify/verify-progress.js'
import { Terminal } from '../src/terminal/terminal.js'

const TEXT = 'checked 1 of 2 partitions and 7 offsets'

afterEach(() => void jest.restoreAllMocks())

function outputAfter(seconds: number, isTTY: boolean): string {
  const repeat = jest.spyOn(systemClock, 'setInterval')
  let nowMs = 0
  const clock = { ...systemClock, monotonic: () => nowMs }
  const stderr = Object.assign(new PassThrough({ encoding: 'utf8' }), { isTTY })
  const stop = showProgress(
    {
      process: { stderr } as unknown as NodeJS.Process,
      notes: new Terminal(stderr, clock, { colour: false }),
      clock,
    },
    [{ ...nothingFound('a.1'), state: 'finished', first: 3, last: 10 }, nothingFound('a.2')],
  )
  for (nowMs = 1000; nowMs <= seconds * 1000; nowMs += 1000) repeat.mock.calls[0]![0]()
  stop()
  return stderr.read() as string
}

test('a log receives plain lines, at intervals that grow to a minute', () => {
  expect(outputAfter(200, false).trim().split(/\n */)).toEqual(
    [5, 15, 35, 75, 135, 195].map((at) => `${at}.0 s  ${TEXT}`),
  )
})

test('a terminal shows one line, which is erased at the end', () => {
  expect(outputAfter(2, true).split('\r\u001b[K')).toEqual(['', TEXT, TEXT, ''])
})
