import type { BrokerState } from './entities.js'

/** Returns true if the broker is being drained for removal. */
export function isLeaving({ state }: { readonly state: BrokerState }): boolean {
  return state === 'removing' || state === 'evicted'
}
