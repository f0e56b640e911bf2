import { expect, test } from '@jest/globals'
import { RPC } from '@sluice/contracts'
import { eventually } from '@sluice/foundation/testing'
import type { BrokerLinks } from '../src/broker-links.js'
import { LeaderInquiries } from '../src/leader-inquiries.js'

const BROKER = { host: '127.0.0.1', port: 7001 }

test('more Raft groups than fit into one request take turns, and ended watches are left out', async () => {
  const rounds: (readonly number[])[] = []
  const request = (_method: number, payload: Uint8Array): Promise<Uint8Array> => {
    const raftGroupIds = RPC.LEADERS.request.decode(payload)
    rounds.push(raftGroupIds)
    return Promise.resolve(RPC.LEADERS.response.encode(raftGroupIds.map((term) => ({ leader: 2, term }))))
  }
  const inquiries = new LeaderInquiries({ closed: false, to: () => ({ request }) } as unknown as BrokerLinks)
  const terms = new Map<number, number>()
  const stops = Array.from({ length: 5001 }, (_, id) =>
    inquiries.watch(id, [BROKER], ({ term }) => terms.set(id, term)),
  )
  stops[0]!()
  try {
    await eventually(() => expect(terms.size).toBe(5000))
  } finally {
    for (const stop of stops) stop()
  }
  expect(terms.entries().every(([id, term]) => id > 0 && term === id)).toBe(true)
  expect(rounds.slice(0, 2).map(({ length }) => length)).toEqual([4096, 4096])
})
