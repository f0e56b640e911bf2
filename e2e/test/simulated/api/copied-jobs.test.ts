import { expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, topic, useCluster } from '../fixture.js'
import { messagesOf } from './queries.js'

const RETRY = {
  priority: -7,
  maxDeliveries: 1,
  retryDelayMs: 0,
  retryBackoff: 'exponential',
  retryDelayMaxMs: 9000,
  retryJitter: false,
} as const
const OPTIONS = { ...RETRY, expiresAt: Date.UTC(2100, 0) }

useCluster({ brokers: 1, clientPerTest: true, topics: { prefix: 'jobs', partitions: 1 } })

/** Pipes `consume --json` into `produce --json`, and returns the options of the copies. */
async function copy(from: string, consumeFlags: string[] = [], produceFlags: string[] = []) {
  const lines = await runSluice(['consume', from, '--no-follow', '--json', ...consumeFlags], cluster)
  const produced = await runSluice(
    ['produce', `${topic}-copy`, '--json', ...produceFlags],
    cluster,
    {},
    lines.output,
  )
  expect([lines, produced]).toMatchObject([{ code: 0 }, { code: 0 }])
  return (await messagesOf(`${topic}-copy`)).map(({ jobOptions }) => jobOptions)
}

test.each([[[]], [['--group', 'copier', '--count', '3']], [['--order', 'time']]])(
  'a copy that is consumed with %j keeps the options of each job',
  async (flags: string[]) => {
    await sluice.publishAll(topic, [{ value: 'a', priority: 3 }, { value: 'b' }, { value: 'c', ...OPTIONS }])
    expect(await copy(topic, flags)).toEqual([{ priority: 3 }, {}, OPTIONS])
  },
)

test("a copy's workers follow its priority and its limit of attempts", async () => {
  await sluice.publishAll(topic, [{ value: 'plain' }, { value: 'urgent', priority: 1, maxDeliveries: 2 }])
  await copy(topic)
  const seen: [string, number][] = []
  await sluice.queue(`${topic}-copy`).create({ maxDeliveries: 7 })
  void sluice.work(`${topic}-copy`, ({ text, maxDeliveries }) => void seen.push([text, maxDeliveries]))
  await eventually(() => expect(seen).toHaveLength(2), 60_000)
  expect(seen).toEqual([
    ['urgent', 2],
    ['plain', 7],
  ])
})

test('the copy of a dead letter has the options of its job, without the deadline', async () => {
  await sluice.publish(topic, 'a', OPTIONS)
  void sluice.work(topic, { onError: () => undefined }, () => Promise.reject(new Error('failed')))
  await eventually(async () => expect(await messagesOf(`${topic}.dead`)).toHaveLength(1), 60_000)
  expect(await copy(`${topic}.dead`)).toEqual([RETRY])
})

test('--expires-in renews the deadline of a copy', async () => {
  await sluice.publish(topic, 'a', { expiresAt: Date.now() - 1 })
  const [options] = await copy(topic, [], ['--expires-in', '1h'])
  expect(options!.expiresAt).toBeGreaterThan(Date.now())
})
