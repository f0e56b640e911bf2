import { expect, test } from '@jest/globals'
import { API, OPERATIONS } from '@sluice/contracts'
import { groupSettings, topicSettings } from '@sluice/domain'
import { uncoveredDeclarations } from '../../src/drills/swarm/features/operations.js'
import { UsedPairs, validPairs } from '../../src/drills/swarm/features/pairs.js'

test('the combination test uses every operation and field, or says why not', () => {
  // See "Add an option or a command to the combination test" in docs/internals/recipes.md.
  expect(uncoveredDeclarations(OPERATIONS)).toEqual([])
})

test.each([
  ['createTopic', topicSettings()],
  ['createQueue', groupSettings()],
] as const)('the fields of %s include every declared setting', (id, settings) => {
  const names = Object.entries(API[id].request.bodies![0]!.fields).flatMap(([name, { aliases }]) => [
    name,
    ...aliases,
  ])
  expect(names).toEqual(expect.arrayContaining(settings.map(({ field }) => field)))
})

test('a new operation and a new field are reported', () => {
  const { fields } = API.seek.request.bodies![0]!
  const request = { ...API.seek.request, bodies: [{ fields: { ...fields, by: fields['offset']! } }] }
  const operations = [
    { ...API.seek, id: 'rewind' },
    { ...API.seek, id: 'seek', request },
  ]
  expect(uncoveredDeclarations(operations)).toEqual(['rewind', 'seek.by'])
})

test('two options that no request can combine are not a valid pair', () => {
  expect(validPairs(['group.key_concurrency', 'group.key_rate_limit', 'group.window_ms'])).toEqual([
    'group.key_concurrency + group.key_rate_limit',
  ])
})

test('a pair is covered only in one topic, and options of one kind only in one request', () => {
  const pairs = new UsedPairs()
  pairs.add('mail', ['group.filter', 'group.start'])
  pairs.add('mail', ['group.lease_ms'])
  pairs.add('reports', ['group.filter'])
  pairs.add('reports', ['pause'])
  expect(pairs.list()).toEqual(['group.filter + group.start', 'group.filter + pause'])
})
