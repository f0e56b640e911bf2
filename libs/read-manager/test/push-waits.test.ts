import { expect, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import { PushWaits } from '../src/modes/push-waits.js'

test('at most 2,000 consume requests wait with a subscription at once', async () => {
  const wakes: (() => void)[] = []
  const pushWaits = new PushWaits({
    longPoll: { wait: () => new Promise<void>((resolve) => wakes.push(resolve)) },
    clock: systemClock,
  } as unknown as ConstructorParameters<typeof PushWaits>[0])
  const consumer = { id: 1, leases: {} } as ConsumerInfo
  const waits: Promise<unknown>[] = []
  while (pushWaits.accepts(consumer) && waits.length <= 2000)
    waits.push(pushWaits.wait({ consumer } as Parameters<PushWaits['wait']>[0], 1000, 1))
  expect(waits).toHaveLength(2000)
  wakes[0]!()
  await waits[0]
  expect(pushWaits.accepts(consumer)).toBe(true)
})
