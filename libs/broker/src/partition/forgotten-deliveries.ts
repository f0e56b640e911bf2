import type { CursorGrant } from '@sluice/partition'

/** Far more than the calls that are under way at any time, over all partitions. */
const DELIVERIES_MAX = 20_000

/** By partition and consumer, then by request. */
type Deliveries = Map<string, Map<string, CursorGrant>>

interface Holder {
  readonly consumerId: number
  readonly requestId: string
  readonly holder: number
  /** Also what an earlier holder has. */
  readonly orEarlier: boolean
}

/**
 * What consumers were given and their partitions have forgotten since, because many deliveries followed. A leader
 * remembers it longer: with many readers of one consumer, a reader that left is noticed only after those.
 *
 * It is in memory only, and lost with the leader.
 */
export class ForgottenDeliveries {
  #newer: Deliveries = new Map()
  #older: Deliveries = new Map()
  #newerCount = 0

  add(groupId: number, consumerId: number, grant: CursorGrant): void {
    // Without a holder nobody may give it back.
    if (grant.holder === undefined) return
    const key = keyOf(groupId, consumerId)
    let known = this.#newer.get(key)
    if (known === undefined) this.#newer.set(key, (known = new Map<string, CursorGrant>()))
    known.set(grant.requestId, grant)
    this.#newerCount++
    if (this.#newerCount < DELIVERIES_MAX / 2) return
    this.#older = this.#newer
    this.#newer = new Map()
    this.#newerCount = 0
  }

  /** What the request was given, once, unless a later holder has it. */
  take(groupId: number, { consumerId, requestId, holder, orEarlier }: Holder): CursorGrant | undefined {
    const key = keyOf(groupId, consumerId)
    for (const deliveries of [this.#newer, this.#older]) {
      const known = deliveries.get(key)
      const grant = known?.get(requestId)
      if (grant === undefined) continue
      if (grant.holder !== holder && !(orEarlier && grant.holder! < holder)) return undefined
      known!.delete(requestId)
      return grant
    }
    return undefined
  }

  /** The consumer was moved: what it had before does not come back. */
  moved(groupId: number, consumerId: number): void {
    const key = keyOf(groupId, consumerId)
    this.#newer.delete(key)
    this.#older.delete(key)
  }
}

function keyOf(groupId: number, consumerId: number): string {
  return `${groupId}/${consumerId}`
}
