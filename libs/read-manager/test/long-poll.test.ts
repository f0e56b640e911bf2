import { expect, test } from '@jest/globals'
import type { ConsumerInfo } from '@sluice/metadata'
import type { CallerWatch } from '../src/consume/caller.js'
import { LongPoll } from '../src/consume/long-poll.js'

test('a change of the metadata looks up a consumer once, and wakes its waits only if it has changed', async () => {
  const listeners: (() => void)[] = []
  let consumer = { id: 1, topic: 'jobs' } as ConsumerInfo
  let lookupCount = 0
  const lookUp = (): ConsumerInfo => {
    lookupCount++
    return consumer
  }
  const longPoll = new LongPoll({
    onChange: (listener: () => void) => listeners.push(listener),
    state: { consumer: lookUp, partitionsOf: () => [] },
  } as unknown as ConstructorParameters<typeof LongPoll>[0])
  const options = { timeoutMs: 600_000, caller: { onGone: () => undefined } as unknown as CallerWatch }
  let wokenCount = 0
  const waits = Array.from({ length: 100 }, () =>
    longPoll.wait(consumer, () => [() => wokenCount++], options),
  )
  lookupCount = 0
  for (const listener of listeners) listener()
  expect({ lookupCount, wokenCount }).toEqual({ lookupCount: 1, wokenCount: 0 })
  consumer = { ...consumer, isPaused: true }
  for (const listener of listeners) listener()
  expect(wokenCount).toBe(100)
  await Promise.all(waits)
})
