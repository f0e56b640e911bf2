import { expect, test } from '@jest/globals'
import { BrokerClient } from '../src/recovery/broker-client.js'

test.each([
  ['Sluice nonce="1", realm="ours"', true],
  ['Sluice nonce="1", realm="theirs"', false],
  ['Sluice nonce="1"', true],
])('a broker that demands its secret with %s may be ours: %s', async (challenge, expected) => {
  const init = { status: 401, headers: { 'www-authenticate': challenge } }
  const client = new BrokerClient(() =>
    Promise.resolve(Response.json({ code: 'CLUSTER_SECRET_REQUIRED' }, init)),
  )
  expect(await client.isResponding('127.0.0.1:1', { clusterId: 'ours', brokerId: 1 })).toBe(expected)
})
