import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { beforeAll, expect, test } from '@jest/globals'
import type { Command } from 'commander'
import { createProgram } from '../../../apps/cli/src/command-line.js'
import { RELEASES } from '../../src/harness/mixed/build.js'
import { publicSurface } from '../../src/checks/surface/public-surface.js'
import { surfaceOf, withRelease } from '../../src/checks/surface/surface-record.js'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))

const record = readFileSync(new URL('../../fixtures/surface.txt', import.meta.url), 'utf8')
const program = createProgram()

let today: ReadonlySet<string>

/** Parses in this process, because the CLI has about a hundred commands. */
function helpOf(words: readonly string[]): string {
  let help = ''
  const capture = (command: Command): Command => {
    for (const inner of command.commands) capture(inner)
    return command.exitOverride().configureOutput({
      writeOut: (text) => void (help += text),
      getOutHelpWidth: () => 80,
      getOutHasColors: () => false,
    })
  }
  expect(() => capture(program).parse([...words, '--help'], { from: 'user' })).toThrow('outputHelp')
  return help
}

beforeAll(() => {
  today = new Set(publicSurface(ROOT, { sluice: helpOf }))
})

test.each(RELEASES)('the public surface of version $version is intact', ({ version }) => {
  expect(surfaceOf(record, version).filter((line) => !today.has(line))).toEqual([])
})

test('a release records only its new names, and its surface includes those of earlier releases', () => {
  const first = withRelease('', '1.0.0', ['b', 'a'])
  const second = withRelease(first, '1.1.0', ['c', 'a', 'b', 'c'])
  expect(second).toBe('# 1.0.0\na\nb\n# 1.1.0\nc\n')
  expect(surfaceOf(second, '1.0.0')).toEqual(['a', 'b'])
  expect(surfaceOf(second, '1.1.0')).toEqual(['a', 'b', 'c'])
  expect(() => surfaceOf(first, '1.1.0')).toThrow('1.1.0 has not been recorded')
  expect(() => withRelease(second, '1.1.0', ['d'])).toThrow('1.1.0 has already been recorded')
})
