import type { MetadataState } from '@sluice/metadata'

/** `id` is set when the address comes from the cluster metadata. */
export interface BrokerAddress {
  readonly host: string
  readonly port: number
  readonly id?: number
}

export function addressText(address: { readonly host: string; readonly port: number }): string {
  return `${address.host}:${address.port}`
}

export function isSameAddress(one: BrokerAddress, other: BrokerAddress): boolean {
  return one.port === other.port && one.host === other.host
}

export function addressIn(state: MetadataState, brokerId: number): BrokerAddress | undefined {
  const broker = state.broker(brokerId)
  return broker === undefined ? undefined : { id: brokerId, host: broker.host, port: broker.port }
}
