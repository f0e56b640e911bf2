import { afterEach, expect, test } from '@jest/globals'
import { Sluice } from '../src/index.js'
import { StubCluster } from './stub-cluster.js'

const LEADERLESS = { partitions: [{ partition: 'logs.1', leader: null, start: null, end: null }] }

let stub: StubCluster
afterEach(() => stub.stop())

test('listOffsets waits for a partition to elect a leader', async () => {
  const elected = { partitions: [{ partition: 'logs.1', leader: 2, start: 3, end: 7 }] }
  stub = await StubCluster.start((_request, nth) => (nth < 3 ? LEADERLESS : elected))
  expect(await new Sluice(stub.url).listOffsets('logs')).toEqual([{ partition: 'logs.1', start: 3, end: 7 }])
})

test('listOffsets fails with a retriable error if a partition has no leader within the timeout', async () => {
  stub = await StubCluster.start(() => LEADERLESS)
  await expect(new Sluice(stub.url, { timeoutMs: 100 }).listOffsets('logs')).rejects.toMatchObject({
    code: 'NO_QUORUM',
    retriable: true,
  })
})
