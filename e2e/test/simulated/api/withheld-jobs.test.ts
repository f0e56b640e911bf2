import { afterEach, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { EventStream } from '@sluice/foundation/testing'
import { cluster, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup, type Leased } from './group-member.js'

/** Longer than a stream's first drain. */
const QUIET_MS = 5000

useCluster({ topics: { prefix: 'withheld', partitions: 1 } })

let stream: EventStream | undefined
afterEach(() => stream?.close())

/** Opens a stream whose client settles only what the test names. */
async function openStream(member: Awaited<ReturnType<typeof joinGroup>>) {
  const query = `consumer_id=${String(member.consumer_id)}&topic_name=${topic}`
  const opened = (stream = await EventStream.open(
    `http://127.0.0.1:${cluster.port}/consumer/stream?${query}`,
  ))
  const received: Leased[] = []
  const read = async (): Promise<void> => {
    for (let next = await opened.next(); next !== undefined; next = await opened.next())
      if (next.event === 'message') received.push(JSON.parse(next.data) as Leased)
  }
  void read()
  const settled = async (): Promise<string[]> => {
    await delay(QUIET_MS)
    return received.map(({ message }) => message)
  }
  return {
    afterPublishing: async (value: string, options = {}) => {
      await sluice.publish(topic, value, options)
      return settled()
    },
    afterAcknowledging: async (...values: string[]) => {
      await member.settle(
        'ack',
        received.filter(({ message }) => values.includes(message)),
      )
      return settled()
    },
  }
}

test('a stream passes a single-attempt job while its client is busy, and sends later jobs beside it', async () => {
  const client = await openStream(await joinGroup(sluice, topic, { lease_ms: 600_000 }))
  await client.afterPublishing('slow')
  expect(await client.afterPublishing('once', { maxDeliveries: 1 })).toEqual(['slow'])
  expect(await client.afterPublishing('second')).toEqual(['slow', 'second'])
  expect(await client.afterAcknowledging('slow', 'second')).toEqual(['slow', 'second', 'once'])
  expect(await client.afterPublishing('third')).toEqual(['slow', 'second', 'once', 'third'])
})

test('a stream sends nothing beside an isolated attempt', async () => {
  const member = await joinGroup(sluice, topic, { lease_ms: 600_000, max_stalls: 1 })
  await sluice.publish(topic, 'stalled')
  await member.settle('extend', await member.take(), { lease_ms: 1000 })
  await delay(QUIET_MS)
  const client = await openStream(member)
  expect(await client.afterPublishing('later')).toEqual(['stalled'])
  expect(await client.afterAcknowledging('stalled')).toEqual(['stalled', 'later'])
})

test('the request after a drain receives the withheld job before the urgent jobs of all partitions', async () => {
  const wide = `${topic}-wide`
  await sluice.createTopic(wide, { partitions: 4 })
  const member = await joinGroup(sluice, wide)
  const consume = (fields = {}) => member.send('consume', { max_messages: 2, ...fields })
  for (const key of 'abcd') {
    await sluice.publish(wide, 'once', { key, maxDeliveries: 1 })
    expect(await consume({ has_others: true })).toMatchObject({ messages: [], last_attempt_waits: true })
    await sluice.publishAll(
      wide,
      Array.from('abcdefgh', (other) => ({ key: other, value: 'urgent', priority: 5 })),
    )
    const { messages } = await consume()
    expect(messages).toMatchObject([{ message: 'once', last_attempt: true }])
    await member.settle('ack', messages as Leased[])
    await member.drain()
  }
})
