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
