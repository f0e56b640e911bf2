import type { RequestOptions, ClusterRequests } from '../../requests/cluster-requests.js'

export interface ConsumerIdentity {
  readonly consumer_id: number
  readonly topic_name: string
}

interface Lag {
  readonly partitions: readonly {
    readonly partition: string
    readonly end: number
    readonly lag: number
    readonly last_acked?: { readonly offset: number; readonly log_epoch: number }
  }[]
  /** The number of messages that were never delivered to the consumer. Only a consumer with leases has it. */
  readonly undelivered?: number
  readonly leased?: number
  readonly backing_off?: number
  readonly parked?: number
}

export async function lagOf(
  requests: ClusterRequests,
  { consumer_id, topic_name }: ConsumerIdentity,
  options: RequestOptions,
): Promise<Lag> {
  const query = `consumer_id=${consumer_id}&topic_name=${encodeURIComponent(topic_name)}`
  return (await requests.request('GET', `consumer/lag?${query}`, undefined, options)) as unknown as Lag
}
