import { expect, test } from '@jest/globals'
import type { PeerSample } from '../../src/peers/measure.js'
import { parsePeers } from '../../src/peers/peer-names.js'
import { describePeers } from '../../src/peers/report.js'

function sample(system: string, messagesPerSecond: number, p50Ms: number | null = 2): PeerSample {
  return { system, version: '1', work: 'produce', messagesPerSecond, p50Ms, p99Ms: p50Ms }
}

test('a peer is compared with ours in each round, not over all of them', () => {
  // The machine was ten times slower in the second round. The peer was twice as fast in every one.
  const samples = [100, 10, 100].flatMap((ours) => [sample('sluice', ours), sample('nats', ours * 2)])
  const lines = describePeers(samples)
  expect(lines.at(-2)).toMatch(/^produce +sluice +100 +10–100 +1 +2\.0 +2\.0$/)
  expect(lines.at(-1)).toMatch(/^produce +nats +200 +20–200 +2\.00 \(2\.00–2\.00\) +2\.0 +2\.0$/)
})

test('a work without response times has none in the table', () => {
  expect(describePeers([sample('sluice', 5, null)]).at(-1)).toMatch(/ 1 +- +-$/)
})

test('peers are known by name, and each is measured once', () => {
  expect(parsePeers('rabbitmq, nats,rabbitmq')).toEqual(['rabbitmq', 'nats'])
  expect(() => parsePeers('kafka')).toThrow('The peers are nats, rabbitmq')
})
