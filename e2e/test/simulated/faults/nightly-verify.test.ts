import { beforeAll, expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { verify } from '../../../../apps/cli/src/commands/verify/verify-command.js'
import { cluster, sluice as client, useCluster } from '../fixture.js'

useCluster()
beforeAll(async () => {
  await client.createTopic('orders', { partitions: 8 })
  await client.createTopic('payments', { partitions: 1 })
  await client.publish('payments', 'first')
  await delay(3000)
})

/** @param before runs before each request, which it receives as a text such as `/verify orders.1` */
async function run(before: (request: string, interrupt: () => void) => unknown, topic?: string) {
  const interruption = new AbortController()
  const { lines, exitCode } = await verify({
    dataDirectory: cluster.dataDirectory,
    brokers: cluster.simulated.brokers.map(({ url }) => new URL(url).host),
    topic,
    signal: interruption.signal,
    showProgress: () => () => undefined,
    async fetchBroker(address, path, init) {
      const { partition = '' } = JSON.parse(init.body ?? '{}') as { partition?: string }
      await before(`${path} ${partition}`, () => interruption.abort(new Error('interrupted')))
      return fetch(`http://${address}${path}`, init)
    },
  })
  return { exitCode, text: lines.join('\n') }
}

test('verify checks as many partitions at once as the brokers allow', async () => {
  const counts = { now: 0, max: 0 }
  const { exitCode } = await run(async (request) => {
    if (!request.startsWith('/verify')) return
    counts.max = Math.max(counts.max, ++counts.now)
    await delay(50)
    counts.now--
  })
  expect([exitCode, counts.max]).toEqual([0, 3])
})

test.each(['/verify', '/verify/state'])('a topic that is deleted before %s is no failure', async (path) => {
  await client.createTopic('brief', { partitions: 1 })
  await client.publish('brief', 'first')
  await delay(1000)
  const { exitCode, text } = await run(async (request) => {
    if (request !== `${path} brief.1`) return
    await client.request('DELETE', '/topics/brief')
    await delay(200)
  })
  expect(text).toMatch(/brief\.1 .* deleted/)
  expect(exitCode).toBe(0)
})

test('a misspelt topic exits with 2, because nothing was checked', async () => {
  const { exitCode, text } = await run(() => undefined, 'ordres')
  expect(text).toContain('no partition of the topic "ordres"')
  expect(exitCode).toBe(2)
  expect(await run(() => undefined, 'orders')).toMatchObject({ exitCode: 0 })
})

test('an interrupted run prints its results, and exits with 2', async () => {
  const { exitCode, text } = await run((request, interrupt) => request === '/verify orders.6' && interrupt())
  expect(text).toMatch(
    /orders\.1 .* empty\n[^]*orders\.6 .* not compared: interrupted\n[^]*Interrupted after \d of 10 partitions/,
  )
  expect(text).not.toContain('payments')
  expect(exitCode).toBe(2)
})

test('a run that loses the cluster prints its results, and exits with 2', async () => {
  let isDown = false
  const { exitCode, text } = await run((request) => {
    isDown ||= request === '/verify orders.6'
    if (isDown) throw new Error('connect ECONNREFUSED')
  })
  expect(text).toMatch(/orders\.1 .* empty\n[^]*does not respond[^]*Stopped after \d of 10 partitions/)
  expect(text).not.toContain('deleted')
  expect(exitCode).toBe(2)
})

test('damage that a broker knows exits with 1, even if its partition is not compared', async () => {
  for (const { database } of cluster.simulated.brokers) {
    const { groupId } = database.partitions().find(({ topic }) => topic === 'payments')!
    database.damage({ kind: 'bytes', groupId, offset: 0 })
  }
  await run(() => undefined)
  const { exitCode, text } = await run((request, interrupt) => request === '/verify orders.1' && interrupt())
  expect(text).toMatch(/payments\.1 .* DAMAGED on broker \d: offsets 0 to 0/)
  expect(exitCode).toBe(1)
})
