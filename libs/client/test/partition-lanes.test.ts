import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from '@jest/globals'
import type { BatchSender, Flight, QueuedMessage } from '../src/publish/batch-sender.js'
import type { Waiting } from '../src/publish/message-queue.js'
import { encodeMessage } from '../src/publish/outgoing-message.js'
import { PartitionLanes } from '../src/publish/partition-lanes.js'
import type { PublishOptions } from '../src/publish/publish-options.js'

type Progress = Awaited<ReturnType<BatchSender['progressOf']>>

const STORED = { partition: 't.1', offset: 0, timestamp: 0, durability: 'quorum' } as const

function message(value: string, options: PublishOptions): Waiting {
  const settle = (): void => undefined
  return {
    ...encodeMessage(value, options, undefined),
    deadline: 0,
    sequence: 0,
    resolve: settle,
    reject: settle,
  }
}

/** Opens lanes while a batch of these messages is in flight, and adds a message for each of three partitions. */
async function openedBehind(earlier: readonly PublishOptions[], progress: Progress) {
  const ends = new Map<string, () => void>()
  const send = <Message extends QueuedMessage>(batch: readonly Message[]): Flight<Message> => ({
    idempotencyKey: '',
    batch,
    sent: new Promise((resolve) =>
      ends.set(String(batch[0]!.value), () => resolve({ batch, results: batch.map(() => STORED) })),
    ),
  })
  const lanes = new PartitionLanes(
    {
      sender: { send, progressOf: () => Promise.resolve(progress) },
      layout: { partitionCount: 3, keyPartitionCount: 3 },
      limits: { batchMessagesMax: 10, batchBytesMax: 1000, batchWaitMs: 0, timeoutMs: 0 },
      settle: () => undefined,
    },
    [send(earlier.map((options) => message('earlier', options)))],
  )
  for (const partition of [1, 2, 3]) lanes.add(message(String(partition), { partition }))
  /** Ends a batch, and returns the first values of all batches that the lanes have sent. */
  const after = async (ended: string): Promise<string[]> => {
    ends.get(ended)?.()
    await nextTurn()
    await nextTurn()
    return [...ends.keys()].slice(1)
  }
  return { lanes, after, sent: await after('nothing') }
}

test.each<[string, PublishOptions[], Progress, string[]]>([
  ['names its partitions', [{ partition: 1 }, { partition: 2 }], undefined, ['3']],
  ['may go anywhere', [{}], undefined, []],
  ['is partly stored', [{ partition: 1 }, { partition: 2 }], [STORED, { pendingIn: 't.2' }], ['1', '3']],
  ['turns out to go to one partition', [{}], [{ pendingIn: 't.3' }], ['1', '2']],
])('no lane overtakes an earlier batch that %s', async (_, earlier, progress, expected) => {
  const { after, sent } = await openedBehind(earlier, progress)
  expect(sent.sort()).toEqual(expected)
  expect((await after('earlier')).sort()).toEqual(['1', '2', '3'])
})

test('a lane has one batch in flight, and a message without a known partition waits for all lanes', async () => {
  const { lanes, after } = await openedBehind([{ partition: 1 }], undefined)
  let isDrained = false
  void lanes.drained.then(() => (isDrained = true))
  lanes.add(message('next', { partition: 2 }))
  expect(lanes.add(message('unrouted', { id: 'a' }))).toBe(false)
  expect(await after('earlier')).not.toContain('next')
  expect(await after('2')).toContain('next')
  for (const ended of ['1', '3']) await after(ended)
  expect(isDrained).toBe(false)
  await after('next')
  expect(isDrained).toBe(true)
})
