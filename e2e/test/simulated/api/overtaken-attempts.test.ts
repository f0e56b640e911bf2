import { describe, expect, test } from '@jest/globals'
import { type Message, UnrecoverableError } from '@sluice/client'
import { until } from '@sluice/foundation/testing'
import { cluster, connect, sluice, topic, useCluster } from '../fixture.js'

const LEASE_MS = 3_600_000
const eventually = (isMet: () => boolean | Promise<boolean>): Promise<void> => until(isMet, 600_000)

async function seek(): Promise<void> {
  const { consumer_id } = await sluice.request('GET', `/topics/${topic}/groups/workers`)
  await sluice.request('POST', '/consumer/seek', { consumer_id, topic_name: topic, to: 'earliest' })
}

let clockOffsetMs = 0
const jumpClocks = (): Promise<void> => cluster.simulated.setClocks((clockOffsetMs += 2 * LEASE_MS))

function fail(): never {
  throw new UnrecoverableError('boom')
}

const ENDINGS = {
  acks: (message: Message): unknown => message.ackAndWait({ result: 'first' }),
  fails: fail,
}

/** Lets a second attempt finish a job while the first one runs, and returns what the first worker has reported. */
async function overtake(endLease: () => Promise<void>, first: keyof typeof ENDINGS, second: () => unknown) {
  const seen: unknown[] = []
  const job = sluice.job(await sluice.publish(topic, 'a'))
  const slow = connect({ onCompleted: () => seen.push('onCompleted'), onFailed: () => seen.push('onFailed') })
  const stop = new AbortController()
  const isFinished = async (): Promise<boolean> =>
    ['completed', 'failed'].includes((await job.status()).state)
  const options = { leaseMs: LEASE_MS, results: true, onError: () => undefined }
  const working = slow.work(topic, { ...options, signal: stop.signal }, async (message) => {
    stop.abort()
    await eventually(isFinished)
    seen.push(await ENDINGS[first](message))
  })
  await eventually(() => stop.signal.aborted)
  await endLease()
  void connect().work(topic, options, second)
  await working
  return { seen, ...(await job.status()) }
}

useCluster({ brokers: 1, topics: { prefix: 'overtaken', partitions: 1 } })

describe.each([
  ['a seek', seek],
  ['a jump of the clocks', jumpClocks],
])('after %s has ended a lease early', (_, endLease) => {
  test('its ack is not reported as a completion if another attempt has failed the job', async () => {
    expect(await overtake(endLease, 'acks', fail)).toMatchObject({ seen: [false], state: 'failed' })
  })

  test("its ack is not reported as a completion if another attempt's result is stored", async () => {
    const outcome = await overtake(endLease, 'acks', () => 'second')
    expect(outcome).toMatchObject({ seen: [false], state: 'completed', result: 'second' })
  })

  test('its nack is not reported as a failure if another attempt has completed the job', async () => {
    expect(await overtake(endLease, 'fails', () => 'second')).toMatchObject({
      seen: [],
      state: 'completed',
    })
  })
})
