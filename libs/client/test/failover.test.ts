import { afterEach, expect, test } from '@jest/globals'
import { Sluice } from '../src/index.js'
import { failure, StubCluster } from './stub-cluster.js'

type Respond = Parameters<typeof StubCluster.start>[0]

const healthy: Respond = () => ({})
const hung: Respond = () => 'silence'
const crashed: Respond = () => 'hang up'
const unready: Respond = () => failure('NOT_READY', { retriable: true })

let stubs: readonly StubCluster[] = []

afterEach(async () => {
  await Promise.all(stubs.map((stub) => stub.stop()))
})

/** Returns a client for these load balancers, whose timeout leaves no time for a retry. */
async function clientOf(...balancers: readonly Respond[]): Promise<Sluice> {
  stubs = await Promise.all(balancers.map((respond) => StubCluster.start(respond)))
  return new Sluice(
    stubs.map(({ url }) => url),
    { timeoutMs: 1 },
  )
}

test('after a request has used up its timeout at a failed address, the next request goes to another one', async () => {
  const sluice = await clientOf(crashed, healthy)
  await expect(sluice.request('GET', '/topics')).rejects.toMatchObject({ code: 'UNREACHABLE' })
  await expect(sluice.request('GET', '/topics')).resolves.toMatchObject({ status: 'success' })
})

test.each([
  ['hangs', hung],
  ['has crashed', crashed],
  ['is not ready', unready],
])('isReady() is true, and the client fails over, when the first address %s', async (_name, first) => {
  const sluice = await clientOf(first, healthy)
  expect(await sluice.isReady()).toBe(true)
  await sluice.request('GET', '/topics')
  expect(stubs[1]!.requests.map(({ path }) => path)).toEqual(['/health/ready', '/topics'])
})

test('isReady() is false when no address is ready, even if one of them never responds', async () => {
  const sluice = await clientOf(hung, crashed, unready)
  expect(await sluice.isReady()).toBe(false)
})
