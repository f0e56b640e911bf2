import type { Sluice } from '@sluice/client'

/** A broker in an answer of the API; `null` is what only the broker itself could tell, when it does not answer. */
export interface BrokerView {
  readonly broker_id: number
  readonly host: string
  readonly port: number
  readonly rack: string
  readonly status: 'alive' | 'dead'
  readonly last_seen: string
  readonly state: 'joining' | 'active' | 'maintenance' | 'removing' | 'evicted'
  readonly replicas: number
  readonly preferred: number
  readonly leads: number | null
  readonly lag: number
  readonly version: string | null
  readonly disk: { readonly free_bytes: number; readonly total_bytes: number } | null
}

export async function listBrokers(sluice: Sluice): Promise<readonly BrokerView[]> {
  return (await sluice.request('GET', '/brokers'))['brokers'] as readonly BrokerView[]
}

/** `127.0.0.1:7001`; an IPv6 address stands in brackets. */
export function addressOf({ host, port }: Pick<BrokerView, 'host' | 'port'>): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`
}

/** `alive`, `no answer` from the moment that the cluster cannot reach it, and `dead` after the time for that. */
export function lifeOf({ status, version }: BrokerView): string {
  if (status === 'dead') return 'dead'
  return version === null ? 'no answer' : 'alive'
}
