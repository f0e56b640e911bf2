import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'
import { optionNames } from '../../src/checks/surface/option-names.js'
import { releaseNoteFaults } from '../../src/checks/surface/release-notes.js'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const FOLDER = join(ROOT, 'docs/releases')
const OPTIONS = optionNames(ROOT)

const faultsOf = (text: string): string[] =>
  releaseNoteFaults(`# Sluice 0.9.0\n\n## Node client\n\n${text}\n`, OPTIONS)

test('the release notes from 0.9.0 on have only permitted entries', () => {
  const pages = readdirSync(FOLDER).filter((file) => !/^0\.[2-8]\.0\.md$/.test(file))
  expect(pages).toContain('0.9.0.md')
  const faults = pages.flatMap((file) =>
    releaseNoteFaults(readFileSync(join(FOLDER, file), 'utf8'), OPTIONS).map((fault) => `${file}: ${fault}`),
  )
  expect(faults.join('\n\n')).toBe('')
})

test.each([
  '- **Corrected wrong result:** a count was\n  too low.',
  '- **Step for operators:** install the alert rules.',
  '## Feature level 10\n\n- A new header.',
])('%j is accepted', (text) => {
  expect(faultsOf(text)).toEqual([])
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
  expect(faultsOf(`- **Enabled by \`${option}\`:** a change.`)).toEqual([])
})

test.each(['noSuchOption', '--no-such-flag', 'publish', 'receiptId'])('%s is not an option', (option) => {
  expect(faultsOf(`- **Enabled by \`${option}\`:** a change.`)).toEqual([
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
  '- **Enabled by a flag:** a nack waits.',
  '- **Corrected wrong result:**',
  '- **Step for operators:** restart.\nA nack now waits.',
  '- **Step for operators:** restart.\n\n  A nack now waits.',
  '- **Step for operators:** restart.\n  - A nack now waits.',
  '## Feature level 10\n\nA nack now waits.',
  '## Feature level 10\n\n## HTTP API\n\n- A nack now waits.',
])('%j is rejected', (text) => {
  expect(faultsOf(text)).toEqual([expect.stringContaining('An entry must be a bullet')])
})

test('the introduction cannot announce a change', () => {
  const page = readFileSync(join(FOLDER, '0.9.0.md'), 'utf8').replace('fixes.', 'fixes. A nack now waits.')
  expect(releaseNoteFaults(page, OPTIONS)).toContainEqual(expect.stringContaining('A nack now waits.'))
})
