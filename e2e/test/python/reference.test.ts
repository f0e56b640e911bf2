import { readFileSync } from 'node:fs'
import path from 'node:path'
import { beforeAll, expect, test } from '@jest/globals'
import { ROOT } from '../packaging/documented-code.js'
import { Programs, PYTHON } from './python.js'

interface Item {
  /** The names in order. One with a default ends in `?`. */
  readonly parameters?: readonly string[]
  readonly isAsync?: boolean
  readonly doc?: string | null
}

const page = readFileSync(path.join(ROOT, 'docs/reference/python.md'), 'utf8')

/** The text of each heading and table row before the fixtures, by its dotted name. */
const documented = new Map(
  page
    .split('\n## pytest fixtures')[0]!
    .split(/^###? /m)
    .slice(1)
    .flatMap((section) => {
      const heading = section.split('\n')[0]!
      const rows = section.matchAll(/^\| `(\w+)` .*/gm)
      return [
        [heading, section] as const,
        ...Array.from(rows, ([row, name]) => [`${heading}.${name!}`, row] as const),
      ]
    }),
)

let reported: readonly (readonly [string, Item])[]

beforeAll(async () => {
  const output = await new Programs().run([PYTHON, path.join(ROOT, 'e2e/test/python/public_api.py')])
  reported = Object.entries(JSON.parse(output) as Record<string, Item>)
})

function signatureIn(section: string): Item {
  const signature = /```py\n([^`]*)```/.exec(section)![1]!
  const parameters = signature.matchAll(/(\w+): ((?:(?!\w+: )[\s\S])*)/g)
  return {
    parameters: Array.from(parameters, ([, name, rest]) => `${name!}${rest!.includes(' = ') ? '?' : ''}`),
    isAsync: signature.startsWith('async '),
  }
}

function wordsOf(text: string): string {
  return (text.replaceAll(':param', '').match(/[a-z\d]+/gi) ?? []).join(' ')
}

test('the reference has exactly the names and members that Python reports as public', () => {
  expect([...documented.keys()].sort()).toEqual(reported.map(([name]) => name).sort())
  expect(documented.has('WorkOptions.max_deliveries')).toBe(true)
})

test('each signature in the reference has the parameters that Python reports', () => {
  const functions = reported.filter(([, { parameters }]) => parameters !== undefined)
  expect(functions.length).toBeGreaterThan(30)
  expect(functions.map(([name]) => [name, signatureIn(documented.get(name)!)])).toEqual(
    functions.map(([name, { parameters, isAsync }]) => [name, { parameters, isAsync }]),
  )
})

test('the reference has each whole docstring', () => {
  const described = reported.filter(([, { doc }]) => Boolean(doc))
  expect(described.length).toBeGreaterThan(50)
  const lacking = described.filter(
    ([name, { doc }]) => !wordsOf(documented.get(name)!).includes(wordsOf(doc!)),
  )
  expect(lacking).toEqual([])
})
