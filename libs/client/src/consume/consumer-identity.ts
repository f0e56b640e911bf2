import type { CallOptions, ClusterCalls } from '../calls/cluster-calls.js'

/** The request fields that identify a consumer. */
export interface ConsumerIdentity {
  readonly consumer_id: number
  readonly topic_name: string
}

interface Lag {
  readonly partitions: readonly { readonly partition: string; readonly end: number; readonly lag: number }[]
  /** The number of messages that were never delivered to the consumer. Clusters before 0.4.0 do not report it. */
  readonly undelivered?: number
  readonly leased?: number
  readonly backing_off?: number
  readonly parked?: number
}

export async function lagOf(
  calls: ClusterCalls,
  { consumer_id, topic_name }: ConsumerIdentity,
  options: CallOptions,
): Promise<Lag> {
  const query = `consumer_id=${consumer_id}&topic_name=${encodeURIComponent(topic_name)}`
  return (await calls.request('GET', `consumer/lag?${query}`, undefined, options)) as unknown as Lag
}
