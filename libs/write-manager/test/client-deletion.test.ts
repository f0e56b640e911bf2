import { expect, test } from '@jest/globals'
import { ManualClock } from '@sluice/foundation/testing'
import { DEFAULT_SETTINGS, MetadataState, parseMetadataCommand } from '@sluice/metadata'
import { deleteDeadClients } from '../src/admin/client-deletion.js'
import { healthPage } from '../src/admin/health-view.js'

const PRODUCERS = { type: 'producer', topic: undefined, inactiveMs: undefined } as const

test('a request deletes 10,000 dead clients and no live one', async () => {
  const batchSize = 10_000
  const clock = new ManualClock()
  const state = new MetadataState()
  const apply = (command: object): Record<string, unknown> =>
    state.apply(state.version + 1, parseMetadataCommand({ at: clock.now(), ...command })).result
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001 }]
  apply({ kind: 'bootstrap', clusterId: 'c', brokers, settings: DEFAULT_SETTINGS })
  for (let id = 1; id <= batchSize + 3; id++) {
    apply({ kind: 'register-producer', topic: 't' })
    if (id !== 2) apply({ kind: 'mark', marks: [{ type: 'producer', id, status: 'dead', reason: '' }] })
  }
  const query = { ...PRODUCERS, status: 'dead', after: { type: 'producer', id: 1 }, limit: 2 } as const
  expect(await healthPage(state, query, clock.now())).toMatchObject({
    rows: [{ id: 3 }, { id: 4 }],
    next: 'producer/4',
  })

  const metadata = {
    state,
    refresh: () => Promise.resolve(),
    propose: (command: object) => Promise.resolve(apply(command)),
  }
  const run = (isDryRun: boolean) =>
    deleteDeadClients(
      { metadata, clock, timeoutMs: 1 },
      { ...PRODUCERS, includesGroups: false, isDryRun },
      'test',
    )
  expect(await run(true)).toEqual({ count: batchSize + 2, hasMore: false, groups: [] })
  expect(await run(false)).toEqual({ count: batchSize, hasMore: true, groups: [] })
  expect(await run(false)).toEqual({ count: 2, hasMore: false, groups: [] })
  expect([...state.clients('producer').ids()]).toEqual([2])
})
