import { afterEach, describe, expect, jest, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import { type ConsumerInfo, MetadataState } from '@sluice/metadata'
import { DeadBacklogs } from '../../src/delivery/acks/dead-backlogs.js'
import type { PartitionReplica } from '../../src/replica/partition-replica.js'

test.each([
  [1, 10],
  [50, 20],
])('%i read managers cause %i scans of the replicas in ten seconds', (managerCount, expected) => {
  let nowMs = 0
  let scanCount = 0
  const all = (): never[] => {
    scanCount++
    return []
  }
  const backlogs = new DeadBacklogs({
    replicas: { all },
    metadata: { state: new MetadataState() },
    clock: { monotonic: () => nowMs },
  })
  for (; nowMs < 10_000; nowMs += 1000 / managerCount) backlogs.find()
  expect(scanCount).toBe(expected)
})

describe('a long poll', () => {
  const BACKLOG = { groupId: 7, consumerId: 1 }
  const withParked = {
    isLeading: true,
    info: { groupId: BACKLOG.groupId },
    consumers: { leasingIds: () => [BACKLOG.consumerId], leases: () => ({ counts: { parked: 1 } }) },
  } as unknown as PartitionReplica

  afterEach(() => void jest.useRealTimers())

  function open() {
    jest.useFakeTimers()
    const all = jest.fn((): PartitionReplica[] => [])
    const backlogs = new DeadBacklogs({
      replicas: { all },
      metadata: { state: { consumer: () => ({ leases: {} }) as ConsumerInfo } },
      clock: systemClock,
    })
    const connection = { isClosed: false }
    const responses: unknown[] = []
    const poll = (waitMs: number): void =>
      void backlogs.wait(waitMs, connection).then((found) => responses.push(found))
    return { all, connection, responses, poll }
  }

  test('reports a backlog within a second, with one scan for all read managers', async () => {
    const { all, responses, poll } = open()
    poll(9000)
    poll(9000)
    await jest.advanceTimersByTimeAsync(3000)
    expect(responses).toEqual([])
    all.mockClear().mockReturnValue([withParked])
    await jest.advanceTimersByTimeAsync(1001)
    expect(responses).toEqual([[BACKLOG], [BACKLOG]])
    expect(all).toHaveBeenCalledTimes(1)
  })

  test('ends empty after its wait, and at once for a read manager that does not wait', async () => {
    const { responses, poll } = open()
    poll(9000)
    poll(0)
    await jest.advanceTimersByTimeAsync(0)
    expect(responses).toEqual([[]])
    await jest.advanceTimersByTimeAsync(10_001)
    expect(responses).toEqual([[], []])
  })

  test('stops scanning when its connection closes', async () => {
    const { all, connection, responses, poll } = open()
    poll(9000)
    connection.isClosed = true
    await jest.advanceTimersByTimeAsync(1001)
    expect(responses).toEqual([[]])
    expect(all).toHaveBeenCalledTimes(1)
  })
})
