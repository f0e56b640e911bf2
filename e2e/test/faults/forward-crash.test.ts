import { afterAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { ForwardProcess } from '../../src/harness/forward-process.js'
import { groupBy } from '../../src/harness/grouping.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { startEndpoint } from '../../src/harness/test-endpoint.js'

const COUNT = 300
const KEY_COUNT = 20
const closers = new Closers()

afterAll(() => closers.closeAll())

test('in key order, killing a forwarder and then a leader loses nothing, and webhook-id identifies every duplicate', async () => {
  const cluster = await LocalCluster.start({ env: { SLUICE_READ_MANAGER_COUNT: '1' } })
  closers.add('cluster', () => cluster.destroy())
  const url = `http://127.0.0.1:${cluster.port}`
  const sluice = new Sluice(url, { timeoutMs: 120_000 })
  closers.add('client', () => sluice.close())
  await sluice.createTopic('orders', { partitions: 1 })
  const messages = Array.from({ length: COUNT }, (_, i) => ({
    key: `key-${i % KEY_COUNT}`,
    value: String(i),
  }))
  await sluice.publishAll('orders', messages)

  // The endpoint holds its responses at two points, so that each process is killed with requests in flight.
  let holdFrom = COUNT / 3
  const held: { readonly sender: unknown; readonly respond: () => void }[] = []
  const endpoint = await startEndpoint(({ job, headers }, response) => {
    if (Number(job['message']) < holdFrom) response.end()
    else held.push({ sender: headers['x-sender'], respond: () => void response.end() })
  })
  closers.add('endpoint', endpoint.close)
  const resume = (next: number): void => {
    holdFrom = next
    for (const { respond } of held.splice(0)) respond()
  }
  const [victim, survivor] = ['victim', 'survivor'].map((name) => {
    const group = [
      '--group',
      'workers',
      '--order',
      'key',
      '--lease',
      '3s',
      '--max-deliveries',
      '100',
      '--retry-delay',
      '0s',
    ]
    const own = ['--concurrency', '4', '--timeout', '10m', '--header', `X-Sender: ${name}`]
    const forwarder = new ForwardProcess('orders', ['--to', endpoint.url, ...group, ...own], {
      SLUICE_URL: url,
    })
    closers.add(name, () => forwarder.stop('SIGKILL'))
    return forwarder
  }) as [ForwardProcess, ForwardProcess]

  await victim.until(() => new Set(held.map(({ sender }) => sender)).size === 2)
  await victim.stop('SIGKILL')
  resume((2 * COUNT) / 3)
  await survivor.until(() => held.length > 0)
  cluster.kill(await cluster.leaderOf('orders.1'))
  resume(Infinity)
  await survivor.until(async () => (await sluice.countJobs('orders')).completed.count === COUNT)

  const { requests } = endpoint
  expect(requests.length).toBeGreaterThan(COUNT)
  const attempts = [...groupBy(requests, ({ headers }) => headers['webhook-id']).values()]
  expect(attempts.filter((same) => new Set(same.map(({ job }) => job['message'])).size > 1)).toEqual([])
  const firsts = attempts.map(([first]) => ({ key: String(first!.job['key']), value: first!.job['message'] }))
  expect(groupBy(firsts, ({ key }) => key)).toEqual(groupBy(messages, ({ key }) => key))
})
