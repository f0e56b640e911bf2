import type { MetadataState } from '@sluice/metadata'

/** The address on which a broker listens. `id` is set when the address comes from the cluster metadata. */
export interface BrokerAddress {
  readonly host: string
  readonly port: number
  readonly id?: number
}

/** Formats an address as `host:port`, for map keys and messages. */
export function addressText(address: { readonly host: string; readonly port: number }): string {
  return `${address.host}:${address.port}`
}

/** Returns a broker's address according to the metadata, or `undefined` if there is no such broker. */
export function addressIn(state: MetadataState, brokerId: number): BrokerAddress | undefined {
  const broker = state.broker(brokerId)
  return broker === undefined ? undefined : { id: brokerId, host: broker.host, port: broker.port }
}
