import { readFileSync } from 'node:fs'
import { runInThisContext } from 'node:vm'
import { afterEach, expect, jest, test } from '@jest/globals'
import { warnIfSpaced, warnIfUntested } from '../src/option-warnings.js'
import { OPTIONS, TESTED_VERSION } from '../src/rules/option-table.js'

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')

afterEach(() => {
  jest.restoreAllMocks()
})

function warningsOf(action: () => void): unknown[] {
  // The built library runs outside Jest's sandbox, whose `process` is a copy.
  const emit = jest.spyOn(runInThisContext('process') as NodeJS.Process, 'emitWarning').mockReturnValue()
  action()
  return emit.mock.calls.map(([message]) => message)
}

test('the tested version is the one whose types the table is checked against', () => {
  expect(JSON.parse(read('libs/bullmq/package.json'))).toMatchObject({
    devDependencies: { bullmq: TESTED_VERSION },
  })
})

test('each option whose effect differs has its row in the manual', () => {
  const manual = read('docs/guides/bullmq.md') + read('docs/edge-cases/bullmq.md')
  const rows = Object.values(OPTIONS)
    .flatMap((table) => Object.values<string | object>(table))
    .flatMap((decision) => (typeof decision === 'object' && 'differs' in decision ? decision.differs : []))
  expect(rows).not.toEqual([])
  expect(rows.filter((row) => !manual.includes(`| ${String(row)} `))).toEqual([])
})

test('a newer minor or major version of BullMQ warns once', () => {
  const versions = ['5.99.0', '6.2.0', TESTED_VERSION, `${TESTED_VERSION}1`, '6.100.0', '6.100.0', '7.0.0']
  expect(warningsOf(() => versions.forEach(warnIfUntested))).toEqual([
    expect.stringContaining('BullMQ 6.100.0 is newer'),
    expect.stringContaining('BullMQ 7.0.0 is newer'),
  ])
})

test('a rate limit warns once if it spaces a burst by more than a second', () => {
  const hourly = { max: 100, duration: 3_600_000 }
  const limits = [{ max: 60, duration: 60_000 }, { max: 1, duration: 60_000 }, hourly, hourly]
  expect(warningsOf(() => limits.forEach((limit) => warnIfSpaced('mail', limit)))).toEqual([
    expect.stringContaining('mail starts one job every 36 s'),
  ])
})
