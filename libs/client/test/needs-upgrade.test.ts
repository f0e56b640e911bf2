import { expect, test } from '@jest/globals'
import { needsUpgrade } from '../src/requests/compat/needs-upgrade.js'
import { SluiceError } from '../src/sluice-error.js'

const rejection = (field: string, message: string): SluiceError =>
  new SluiceError('INVALID_REQUEST', message, { retriable: false, outcome: 'no', response: { field } })

test.each([
  ...['log_epoch', 'results', 'progress'].map((field) => [
    field,
    `unknown field "${field}"; the valid fields are topic`,
  ]),
  ...['cancel_schedule_id', 'dedup_until', 'dedup_group', 'ticket'].map((field) => [
    `messages[12].${field}`,
    `messages[12]: unknown field "${field}"; the valid fields are message`,
  ]),
  [
    'messages[0].dedup_key',
    'messages[0].dedup_key cannot be combined with a delay. Use schedule_id to replace a waiting message.',
  ],
  [
    'source',
    'source cannot be combined with message_id or dedup_key, because it deduplicates the whole request',
  ],
])('the rejection of %s by version 0.4.0 needs an upgrade', (field, message) => {
  expect(needsUpgrade(rejection(field, message))).toBe(true)
})

test.each([
  ['progress', 'progress has a value of 2000 bytes, but the limit is 1024'],
  ['messages[0].dedup_key', 'messages[0].dedup_key cannot be combined with schedule_id'],
  ['messages[0].colour', 'messages[0]: unknown field "colour"; the valid fields are message'],
  [
    'messages[0].dedup_until',
    'messages[0].dedup_until must be window or finished, not "cannot be combined with a delay"',
  ],
])('an invalid %s needs no upgrade', (field, message) => {
  expect(needsUpgrade(rejection(field, message))).toBe(false)
})
