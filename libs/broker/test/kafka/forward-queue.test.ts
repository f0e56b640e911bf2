import { expect, test } from '@jest/globals'
import { ErrorCode } from '@sluice/kafka-protocol'
import { type BatchResult, type Moved, NOT_LEADER } from '../../src/kafka/apis/batch-store.js'
import { type Attempt, ForwardQueue, type QueuedBatch } from '../../src/kafka/forwarding/forward-queue.js'
import { LEADER_WAIT_MS } from '../../src/kafka/forwarding/forward-times.js'

const stored = (baseOffset: number): BatchResult => ({ baseOffset, logStartOffset: 0, logAppendTimeMs: -1 })
const storeAll = (batches: readonly QueuedBatch[]): Attempt =>
  batches.map(({ records }) => stored(records[0]!))

function batchOf(id: number, { sizeBytes = 1, signal }: { sizeBytes?: number; signal?: AbortSignal } = {}) {
  return {
    records: new Uint8Array(sizeBytes).fill(id),
    acks: -1,
    producer: { firstSequence: undefined },
    signal,
  }
}

/** Each attempt takes a second. */
function open(respond: (batches: readonly QueuedBatch[], attempt: number) => Attempt) {
  const attempts: number[][] = []
  const queue = new ForwardQueue({
    clock: { monotonic: () => attempts.length * 1000 },
    onIdle: () => undefined,
    send(batches) {
      attempts.push(batches.map(({ records }) => records[0]!))
      return Promise.resolve(respond(batches, attempts.length))
    },
  })
  return { queue, attempts }
}

test('forwarding waits for local proposals, and keeps the order of arrival', async () => {
  const { queue, attempts } = open(storeAll)
  const first = Promise.withResolvers<Moved>()
  const outOfOrder = { errorCode: ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, errorMessage: '' }
  const results = [
    queue.add(batchOf(1), first.promise),
    queue.add(batchOf(2), Promise.resolve({ isMoved: true })),
    queue.add(batchOf(3), Promise.resolve(outOfOrder)),
    queue.add(batchOf(4)),
  ]
  first.resolve({ isMoved: true })
  expect(await Promise.all(results)).toEqual([1, 2, 3, 4].map(stored))
  expect(attempts).toEqual([[1, 2, 3, 4]])
})

test('a batch keeps its latest proposal across attempts that do not propose it', async () => {
  const [earlier, later] = [1, 2].map((term) => ({ baseOffset: 7, term }))
  const seen: unknown[] = []
  const { queue } = open((batches, attempt) => {
    seen.push(batches[0]!.proposal)
    return attempt === 3
      ? storeAll(batches)
      : [{ isMoved: true, proposal: attempt === 1 ? later : undefined }]
  })
  await queue.add(batchOf(1), Promise.resolve({ isMoved: true, proposal: earlier }))
  expect(seen).toEqual([earlier, later, later])
})

test('batches that queue up share an attempt of bounded size', async () => {
  const { queue, attempts } = open(storeAll)
  await Promise.all(
    [1, 400_000, 400_000, 400_000, 2_000_000].map((sizeBytes, i) => queue.add(batchOf(i, { sizeBytes }))),
  )
  expect(attempts).toEqual([[0], [1, 2], [3], [4]])
})

test.each<[string, Attempt, number]>([
  ['no leader is found in time', [], LEADER_WAIT_MS / 1000],
  ['the leader cannot accept forwarded batches', 'unavailable', 1],
])('all batches are rejected if %s', async (_, outcome, attemptCount) => {
  const { queue, attempts } = open(() => outcome)
  expect(await Promise.all([queue.add(batchOf(1)), queue.add(batchOf(2))])).toEqual([NOT_LEADER, NOT_LEADER])
  expect(attempts).toHaveLength(attemptCount)
})

test('a batch is not forwarded after its client has disconnected', async () => {
  const closed = new AbortController()
  const { queue, attempts } = open((batches, attempt) => (attempt === 1 ? [] : storeAll(batches)))
  const results = [queue.add(batchOf(1, { signal: closed.signal })), queue.add(batchOf(2))]
  closed.abort()
  expect(await Promise.all(results)).toEqual([NOT_LEADER, stored(2)])
  expect(attempts).toEqual([[1], [2]])
})
