import { existsSync, readFileSync } from 'node:fs'
import { expect, test } from '@jest/globals'
import { PERFORMANCE_PAGE } from '../../src/generated-blocks.js'
import { OWN_SMOKE_TESTS, SMOKE_RUNS } from './smoke-runs.js'

const read = (file: string): string => readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')
const namesIn = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, name]) => name!).sort()

const benchmarks = namesIn(read('loadtest/src/main.ts'), /\.command\('([^']+)'/g)
const page = read(PERFORMANCE_PAGE)

test('every benchmark has a row with its summary in the manual', () => {
  expect(benchmarks).toContain('cluster')
  expect(namesIn(read('docs/reference/benchmarks.md'), /^\| `([^`]+)` +\| \w/gm)).toEqual(benchmarks)
})

test('every benchmark has a smoke run', () => {
  const withRuns = Object.keys(SMOKE_RUNS).filter((name) => SMOKE_RUNS[name]!.length > 0)
  const withTests = Object.keys(OWN_SMOKE_TESTS).filter((name) =>
    existsSync(new URL(`../${OWN_SMOKE_TESTS[name]!}`, import.meta.url)),
  )
  expect([...withRuns, ...withTests].sort()).toEqual(benchmarks)
})

test('the manual states figures, and leaves the goals to the benchmarks', () => {
  expect(page.match(/.*\bgoals?\b.*/gi)).toBeNull()
})
