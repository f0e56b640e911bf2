/*
 * A lease's `key` is a 32-bit hash if the messages of that key are delivered one at a time. A _fair key_ is a `key` of
 * at least 2 ** 32, and its messages do not wait for each other. Log entries and stored leases therefore need no record
 * of a consumer's order.
 */
import { followsPriorities, type LeaseTerms } from '@sluice/domain'

const FAIR_KEY_MIN = 2 ** 32
/** The fair key that all messages without a key share. */
const NO_KEY = 2 ** 33

export function isFairKey(key: number | undefined): boolean {
  return key !== undefined && key >= FAIR_KEY_MIN
}

export function fairKeyOf(hash: number | undefined): number {
  return hash === undefined ? NO_KEY : FAIR_KEY_MIN + hash
}

/** Returns the `key` of a message's lease, given the hash of the message's key. */
export function leaseKeyOf(
  { order, keyRateLimit }: Pick<LeaseTerms, 'order' | 'keyRateLimit'>,
  hash: number | undefined,
): number | undefined {
  if (order === 'fair') return fairKeyOf(hash)
  if (order !== 'key') return undefined
  return keyRateLimit === undefined ? hash : (hash ?? NO_KEY)
}

/** Returns the `key` or the `priority` that gives a redriven job its place in its group's order. */
export function placementOf(
  terms: Pick<LeaseTerms, 'order' | 'keyRateLimit'>,
  { keyHash, priority }: { readonly keyHash: number | undefined; readonly priority?: number | undefined },
): { readonly key?: number; readonly priority?: number } {
  if (followsPriorities(terms)) return priority === undefined ? {} : { priority }
  const key = leaseKeyOf(terms, keyHash)
  return key === undefined ? {} : { key }
}
