/** Assigns a cluster and a broker id to a broker that is waiting to join. The response is empty. */
export interface NodeJoinCall {
  readonly clusterId: string
  readonly brokerId: number
  /** All brokers of the cluster. */
  readonly brokers: readonly { readonly id: number; readonly host: string; readonly port: number }[]
}
