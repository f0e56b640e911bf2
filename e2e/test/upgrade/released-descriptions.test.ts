import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'
import { releasedContract } from '../../src/checks/surface/contract.js'
import { descriptionFaults, RECORDS_FILE } from '../../src/checks/surface/description-changes.js'
import { descriptionsOf } from '../../src/checks/surface/descriptions.js'
import { inCheckout } from './scratch-checkout.js'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))

test('every changed description of a released name is recorded', () => {
  const records = readFileSync(join(ROOT, RECORDS_FILE), 'utf8')
  const { descriptions: released } = releasedContract()
  const faults = descriptionFaults(released, descriptionsOf(ROOT), records)
  // Unlike a diff, an error's message shows the lines as they must be copied.
  if (faults.length > 0) throw new Error(faults.join('\n\n'))
  expect(Object.keys(released)).toContain('client Sluice.publish()')
})

test('descriptions are read from operations, fields, sections, comments and tables', () => {
  const field = { properties: { description: { description: 'A field.' } } }
  const operation = {
    summary: 'A summary.',
    parameters: [{ in: 'query', name: 'wait', description: 'A parameter.' }],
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

test('a correction must say what was wrong', () => {
  const line = suggested('correction')
  expect(descriptionFaults(RELEASED, CHANGED, line)).toEqual([expect.stringContaining('must be'), UNRECORDED])
  expect(descriptionFaults(RELEASED, CHANGED, line.replace(/<.*>/, 'It always merged.'))).toEqual([])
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
