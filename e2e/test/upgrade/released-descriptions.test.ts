import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'
import { valuesOf } from '../../src/checks/surface/checkout-values.js'
import { releasedContract } from '../../src/checks/surface/contract.js'
import { changeFaults, RECORDS_FILE } from '../../src/checks/surface/contract-changes.js'
import type { Evidence } from '../../src/checks/surface/corrections.js'
import { type Descriptions, descriptionsOf } from '../../src/checks/surface/descriptions.js'
import type { Values } from '../../src/checks/surface/values.js'
import { releasedSources } from './released-sources.js'
import { inCheckout } from './scratch-checkout.js'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const RELEASED_ROOT = releasedSources(['README.md', 'docs'])

const readerOf = (root: string) => (file: string) =>
  existsSync(join(root, file)) ? readFileSync(join(root, file), 'utf8') : undefined

test('no default or range of a released name has changed, and every changed description is recorded', () => {
  const records = readFileSync(join(ROOT, RECORDS_FILE), 'utf8')
  const released = releasedContract()
  const current = { descriptions: descriptionsOf(ROOT), values: valuesOf(ROOT) }
  const evidence = { releasedPage: readerOf(RELEASED_ROOT), currentFile: readerOf(ROOT) }
  const faults = changeFaults(released, current, records, evidence)
  // Unlike a diff, an error's message shows the lines as they must be copied.
  if (faults.length > 0) throw new Error(faults.join('\n\n'))
  expect(Object.keys(released.descriptions)).toContain('client Sluice.publish()')
  // The comparison skips a name that the current checkout lacks.
  expect(
    Object.keys(released.values).filter((name) => /^(cli|setting) /.test(name) && !(name in current.values)),
  ).toEqual([])
})

test('descriptions are read from operations, fields, sections, comments and tables', () => {
  const field = { properties: { description: { description: 'A field.' } } }
  const operation = {
    summary: 'A summary.',
    parameters: [{ in: 'query', name: 'wait', description: 'A parameter.', schema: { pattern: '^a$' } }],
    requestBody: { content: { 'application/json': { schema: { anyOf: [field] } } } },
    responses: { 404: { 'x-error-codes': ['A', 'B'], description: '- `A`: one\n- `B`: two' } },
  }
  const files = {
    'docs/openapi.json': JSON.stringify({ paths: { '/topics': { post: operation } } }),
    'docs/reference/cli.md':
      '## sluice stop\n\nStops\nit.\n\n| flag | text |\n| `--port <a\\|b>` | A \\| flag. |',
    'docs/reference/client.md':
      '## Job\n\n```ts\n/** A comment. */\ntype Job\n```\n\n| `id?` | `string` | An id. |',
    'docs/reference/python.md': '### Job.cancel()\n\n```py\n# A comment.\ncancel()\n```\n\nCancels.',
  }
  expect(inCheckout(files, descriptionsOf)).toEqual({
    'http /topics post summary': ['A summary.'],
    'http /topics post parameters wait': ['A parameter.'],
    'http /topics post parameters wait pattern': ['^a$'],
    'http /topics post requestBody description': ['A field.'],
    'http /topics post responses 404 A': ['- `A`: one'],
    'http /topics post responses 404 B': ['- `B`: two'],
    'cli sluice stop': ['Stops it.'],
    'cli sluice stop --port': ['A \\| flag.'],
    'client Job': ['/** A comment. */'],
    'client Job id': ['An id.'],
    'python Job.cancel()': ['A comment. Cancels.'],
  })
})

const RELEASED = { 'cli set': ['Replaces.'] }
const CHANGED = { 'cli set': ['Merges.'] }
const UNRECORDED = expect.stringContaining('The description of cli set has changed.')
const STALE = expect.stringContaining('stale or a duplicate')

const EVIDENCE: Evidence = {
  releasedPage: (page) =>
    page === 'docs/cli.md'
      ? '# Set\n\nIt takes fields. The [command](a.md) keeps\n`omitted` ones.\n\n| set | It merges. |'
      : undefined,
  currentFile: (file) => (file === 'test/set.test.ts' ? "test('set keeps a job', () => {})" : undefined),
}

function descriptionFaults(released: Descriptions, current: Descriptions, records: string): string[] {
  return changeFaults(
    { descriptions: released, values: {} },
    { descriptions: current, values: {} },
    records,
    EVIDENCE,
  )
}

/** Returns the line that the failure suggests for `CHANGED`. */
function suggested(kind: string): string {
  const [fault] = descriptionFaults(RELEASED, CHANGED, '')
  return fault!.split('\n').find((line) => line.startsWith(kind))!
}

test('a new name needs no record', () => {
  expect(descriptionFaults(RELEASED, { ...RELEASED, 'cli get': ['Gets.'] }, '# A comment\n')).toEqual([])
})

test('a changed or removed description fails', () => {
  expect(descriptionFaults(RELEASED, CHANGED, '')).toEqual([UNRECORDED])
  expect(descriptionFaults(RELEASED, {}, '')).toEqual([UNRECORDED])
})

test('the suggested line records a rewording', () => {
  expect(descriptionFaults(RELEASED, CHANGED, suggested('rewording'))).toEqual([])
})

const corrected = (reason: string): string[] =>
  descriptionFaults(RELEASED, CHANGED, suggested('correction').replace(/# .*/, `# ${reason}`))

test.each([
  'violated docs/cli.md: The command keeps `omitted` ones.',
  'violated docs/cli.md: It merges.',
  'lost a waiting job, as test/set.test.ts shows: set keeps a job',
])('a correction can have the reason %j', (reason) => {
  expect(corrected(reason)).toEqual([])
})

test.each([
  ['It always merged.', 'its reason must be'],
  ['violated <page of the released manual>: <its sentence>', 'its reason must be'],
  ['violated docs/internals/cli.md: It merges.', 'its reason must be'],
  ['violated docs/cli.md: It replaces.', 'does not have this whole sentence'],
  ['violated docs/cli.md: The command keeps', 'does not have this whole sentence'],
  ['violated docs/other.md: It merges.', 'does not have this whole sentence'],
  ['lost a waiting job', 'its reason must be'],
  ['lost <the work>, as test/set.test.ts shows: set keeps a job', 'its reason must be'],
  ['lost a waiting job, as test/set.test.ts shows: set', 'has no test with this title'],
  ['lost a waiting job, as test/other.test.ts shows: set keeps a job', 'has no test with this title'],
])('a correction cannot have the reason %j', (reason, fault) => {
  expect(corrected(reason)).toEqual([expect.stringContaining(fault)])
})

test('a changed value is accepted only as a correction', () => {
  const withDefault = (value: number): { descriptions: Descriptions; values: Values } => ({
    descriptions: {},
    values: { limit: [{ aspect: 'default', kind: 'default', value }] },
  })
  const faultsOf = (records: string): string[] =>
    changeFaults(withDefault(100), withDefault(50), records, EVIDENCE)
  const [fault] = faultsOf('')
  expect(fault).toContain('The value of limit (default) has changed.\n  released: 100\n  current:  50')
  const id = /^correction (.+?) #/m.exec(fault!)![1]!
  expect(faultsOf(`rewording ${id}`)).toEqual([expect.stringContaining('is not a rewording'), fault])
  expect(faultsOf(`correction ${id} # violated docs/cli.md: It merges.`)).toEqual([])
})

test('a record does not cover a later change', () => {
  const later = { 'cli set': ['Deletes.'] }
  expect(descriptionFaults(RELEASED, later, suggested('rewording'))).toEqual([STALE, UNRECORDED])
})

test('a record fails once its change is reverted', () => {
  expect(descriptionFaults(RELEASED, RELEASED, suggested('rewording'))).toEqual([STALE])
})

test('names with the same change share a record, which covers no further name', () => {
  const released = { ...RELEASED, 'cli put': ['Replaces.'] }
  const current = { ...CHANGED, 'cli put': ['Merges.'] }
  expect(descriptionFaults(released, current, suggested('rewording'))).toEqual([
    STALE,
    expect.stringContaining('cli set and 1 more'),
  ])
})
