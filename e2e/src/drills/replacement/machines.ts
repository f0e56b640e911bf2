/** Three machines, of which the first is lost and replaced by a fourth. Machine n has broker n. */
export interface Machines {
  /** The addresses of the load balancers that survive. */
  readonly urls: readonly string[]
  readonly key: string | undefined
  readonly caFile?: string
  statusOf(brokerId: number): Promise<BrokerStatus>
  killFirst(): Promise<void>
  joinFourth(): Promise<void>
}

/** A part of a broker's `GET /status` response. */
export interface BrokerStatus {
  readonly partitions: readonly { readonly name: string; readonly leader: number; readonly term: number }[]
  readonly metadata: { readonly applied: number }
  readonly catch_up?: { readonly bytes: number }
}
