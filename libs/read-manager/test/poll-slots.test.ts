import { expect, test } from '@jest/globals'
import { toGroupId } from '@sluice/domain'
import { nextTurn, reachedLimits } from '@sluice/foundation'
import { POLL_SLOTS_MAX, withinSlots } from '../src/consume/poll-slots.js'

test('a long poll beyond the limit is reported, and waits for a slot unless it is aborted', async () => {
  const ends: (() => void)[] = []
  const held = (): Promise<never[]> => new Promise((resolve) => ends.push(() => resolve([])))
  const client = withinSlots({ leaseClient: { held } } as unknown as Parameters<typeof withinSlots>[0])
  const poll = (waitMs: number, signal?: AbortSignal): Promise<unknown> =>
    client.held(
      toGroupId(1),
      { consumerId: 1, requestIds: [], whileCount: 1, waitMs },
      { timeoutMs: 1, signal },
    )
  for (let i = 0; i < POLL_SLOTS_MAX; i++) void poll(5000)
  expect(reachedLimits()).toEqual([])
  const aborted = new AbortController()
  const failing = poll(5000, aborted.signal)
  void poll(5000)
  aborted.abort(new Error('stopped'))
  await expect(failing).rejects.toThrow('stopped')
  expect(ends).toHaveLength(POLL_SLOTS_MAX)
  expect(reachedLimits()).toMatchObject([{ name: 'partition_polls' }])
  void poll(0)
  expect(ends).toHaveLength(POLL_SLOTS_MAX + 1)
  ends[0]!()
  await nextTurn()
  expect(ends).toHaveLength(POLL_SLOTS_MAX + 2)
})
