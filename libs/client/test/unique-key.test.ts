import { afterEach, expect, test } from '@jest/globals'
import { Sluice } from '../src/index.js'
import { failure, placesOf, type ReceivedRequest, StubCluster } from './stub-cluster.js'

const PRODUCE = '/producer/produce'
const REJECTION = failure('INVALID_REQUEST', { field: 'unique_key' })

type Respond = Parameters<typeof StubCluster.start>[0]

let stub: StubCluster
afterEach(() => stub.stop())

const offer = (request: ReceivedRequest): Record<string, unknown> => ({
  ...placesOf(request),
  accepts_unique_key: true,
})

async function connect(produce: Respond): Promise<Sluice> {
  stub = await StubCluster.start((request, nth) =>
    request.path === PRODUCE ? produce(request, nth) : { producer_id: 1 },
  )
  return new Sluice(stub.url)
}

/** Lists each attempt as the number of its idempotency key, with a `u` if it declares the key unique. */
function attempts(): string {
  const requests = stub.of(PRODUCE)
  const keys = [...new Set(requests.map(({ key }) => key))]
  return requests
    .map(({ key, body }) => `${keys.indexOf(key)}${body['unique_key'] === true ? 'u' : ''}`)
    .join(' ')
}

test('a key is declared unique only after the cluster has offered that, and in all of its attempts', async () => {
  const sluice = await connect((request, nth) => {
    if (nth === 1) return placesOf(request)
    if (nth === 4) return failure('PRODUCER_NOT_FOUND')
    return nth === 5 ? 'hang up' : offer(request)
  })
  for (const value of ['a', 'b', 'c', 'd']) await sluice.publish('t', value)
  expect(attempts()).toBe('0 1 2u 3u 3u 3u')
})

test('a batch that an older cluster rejects is sent again as a new request', async () => {
  const sluice = await connect((request, nth) => {
    if (nth === 1) return offer(request)
    return 'unique_key' in request.body ? REJECTION : placesOf(request)
  })
  for (const value of ['a', 'b', 'c']) await sluice.publish('t', value)
  expect(attempts()).toBe('0 1u 2 3')
})

test('it is not sent again if an earlier attempt may have stored it', async () => {
  const sluice = await connect(
    (request, nth) => [offer(request), 'hang up' as const, REJECTION][nth - 1] ?? placesOf(request),
  )
  await sluice.publish('t', 'a')
  await expect(sluice.publish('t', 'b')).rejects.toMatchObject({ outcome: 'unknown' })
  await sluice.publish('t', 'c')
  expect(attempts()).toBe('0 1u 1u 2')
})
