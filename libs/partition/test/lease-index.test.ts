import { expect, test } from '@jest/globals'
import { LeaseIndex } from '../src/consumer/lease-index.js'
import { type LeaseRange, NO_HISTORY } from '../src/consumer/lease.js'

/** In the order in which version 0.6.0 revokes their leases. */
const IDS = ['5', 'a', '1', 'f'].map((digit) => digit.repeat(32))

test('held leases have the released order while an index grows, empties and is copied', () => {
  const leases = Array.from({ length: 24 }, (_, from): LeaseRange => {
    const state = from % 5 === 4 ? 'backing-off' : 'leased'
    return { ...NO_HISTORY, state, from, to: from + 1, requestId: IDS[(from * 3) % 4]!, until: 1 }
  })
  const present = new Set<LeaseRange>()
  let index = new LeaseIndex()
  for (const lease of [...leases, ...leases, ...leases]) {
    index = new LeaseIndex(index)
    if (present.delete(lease)) index.remove(lease)
    else {
      present.add(lease)
      index.add(lease)
    }
    const held = IDS.map((id) => [...present].filter((one) => one.state === 'leased' && one.requestId === id))
    expect(IDS.map(index.heldBy.bind(index))).toEqual(held)
    expect([...index.held()]).toEqual(held.flat())
  }
})

test('a dead job is due for its dead letter while a retried job of its key is waiting', () => {
  const retried: LeaseRange = {
    ...NO_HISTORY,
    state: 'ready',
    from: 0,
    to: 1,
    key: 7,
    requestId: '',
    until: 0,
  }
  const dead: LeaseRange = { ...retried, from: 1, to: 2, deliveries: 1, isDead: true }
  for (const leases of [
    [retried, dead],
    [dead, retried],
  ]) {
    const index = new LeaseIndex()
    for (const lease of leases) index.add(lease)
    expect([...index.failed()]).toEqual([dead])
    expect(index.nextOfKey(7)).toBe(retried)
    index.remove(dead)
    expect([...index.failed()]).toEqual([])
    expect(index.isAvailable(retried)).toBe(true)
  }
})
