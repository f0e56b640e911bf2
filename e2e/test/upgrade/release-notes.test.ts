import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'
import { optionNames } from '../../src/checks/surface/option-names.js'
import { releaseNoteFaults } from '../../src/checks/surface/release-notes.js'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const FOLDER = join(ROOT, 'docs/releases')
const OPTIONS = optionNames(ROOT)

const STEPS = 'Before you upgrade'
const CHECKS = 'Check in your programs'
const NEW_OPTIONS = 'New options'
const LEVEL = 'Feature level 10'
const HEADINGS = [STEPS, CHECKS, NEW_OPTIONS, LEVEL]

const CORRECTION = '- **Scripts that count jobs.** A count was\n  too low. It now includes delayed jobs.'

const pageWith = (headings: readonly string[]): string =>
  `# Sluice 0.9.0\n\n${headings.map((heading) => `## ${heading}\n\n`).join('')}`

const faultsOf = (heading: string, text: string): string[] =>
  releaseNoteFaults(pageWith(HEADINGS).replace(heading, `${heading}\n\n${text}`), OPTIONS)

test('the release notes from 0.9.0 on have only permitted entries', () => {
  const pages = readdirSync(FOLDER).filter((file) => !/^0\.[2-8]\.0\.md$/.test(file))
  expect(pages).toContain('0.9.0.md')
  const faults = pages.flatMap((file) =>
    releaseNoteFaults(readFileSync(join(FOLDER, file), 'utf8'), OPTIONS).map((fault) => `${file}: ${fault}`),
  )
  expect(faults.join('\n\n')).toBe('')
})

test.each([
  ['lacks a heading', [STEPS, CHECKS, LEVEL]],
  ['has a further heading', [...HEADINGS, 'Node client']],
  ['repeats a heading', [STEPS, ...HEADINGS]],
  ['has its headings in another order', [CHECKS, STEPS, NEW_OPTIONS, LEVEL]],
])('a page that %s is rejected', (_, headings) => {
  expect(releaseNoteFaults(pageWith(headings), OPTIONS)).toEqual([
    expect.stringContaining('must have these headings'),
  ])
})

test.each([
  [STEPS, '- **Clusters with alerts.** Install the alert rules.'],
  [CHECKS, CORRECTION],
  [NEW_OPTIONS, '- [`priority`](../guides/priorities.md) lets a job overtake others.'],
  [LEVEL, CORRECTION],
  [LEVEL, '- `priority` lets a job overtake others.'],
])('under "%s", %j is accepted', (heading, text) => {
  expect(faultsOf(heading, text)).toEqual([])
})

test.each([
  'BROKER_COMPRESSION',
  '--replace',
  '--processes 2',
  'expired_retention_ms',
  "dedupUntil: 'finished'",
  'handler_timeout',
  'ca_file',
])('an entry may be enabled by %s', (option) => {
  expect(faultsOf(NEW_OPTIONS, `- \`${option}\` enables a change.`)).toEqual([])
})

test.each(['noSuchOption', '--no-such-flag', 'publish', 'receiptId'])('%s is not an option', (option) => {
  for (const heading of [NEW_OPTIONS, LEVEL])
    expect(faultsOf(heading, `- \`${option}\` enables a change.`)).toEqual([
      expect.stringContaining(`${option} is not a setting`),
    ])
})

test.each([
  '- **A nack** now waits.',
  '- A nack now waits.',
  'A nack now waits.',
  '1. A nack now waits.',
  '| A nack | waits |',
  '### A nack now waits',
  '- **Step for operators:** restart. A nack now waits.',
  '- **Corrected wrong result:** a nack was lost. It now waits.',
  '- **Workers that nack.**',
])('%j is rejected', (text) => {
  for (const heading of HEADINGS)
    expect(faultsOf(heading, text)).toEqual([expect.stringContaining('An entry must be a bullet')])
})

test.each(['\nA nack now waits.', '\n\n  A nack now waits.', '\n  - A nack now waits.'])(
  'an entry cannot be followed by %j',
  (text) => {
    expect(faultsOf(CHECKS, CORRECTION + text)).toEqual([
      expect.stringContaining('An entry must be a bullet'),
    ])
  },
)

test.each([
  ['the wrong result', '- **Workers that nack.** A nack now waits.'],
  ['the new result', '- **Workers that nack.** A nack was lost. Check your logs.'],
])('a correction that omits %s is rejected, also under the feature level', (_, text) => {
  for (const heading of [CHECKS, LEVEL])
    expect(faultsOf(heading, text)).toEqual([expect.stringContaining('An entry must be a bullet')])
})

test('the introduction cannot announce a change', () => {
  const page = readFileSync(join(FOLDER, '0.9.0.md'), 'utf8').replace('fixes.', 'fixes. A nack now waits.')
  expect(releaseNoteFaults(page, OPTIONS)).toContainEqual(expect.stringContaining('A nack now waits.'))
})
