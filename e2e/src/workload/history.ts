import type { TransactionHistory } from './transactions/history.js'

export interface Place {
  readonly partition: string
  readonly offset: number
}

export function placeOf({ partition, offset }: Place): string {
  return `${partition}@${offset}`
}

/** A produced message and the outcomes of its attempts. All times are in milliseconds on one clock. */
export interface SentMessage {
  /** A lane has one request in flight at a time. */
  readonly lane: string
  readonly number: number
  readonly topic: string
  readonly key: string | undefined
  readonly value: string
  readonly sentMs: number
  /** The number of attempts that got no response, or an error with an unknown outcome. */
  unknownAttempts: number
  /** The number of attempts that were rejected with the guarantee that nothing was stored. */
  rejectedAttempts: number
  acknowledged:
    | (Place & {
        readonly atMs: number
        readonly timestamp?: number | undefined
        readonly isLeaderOnly?: boolean
      })
    | undefined
}

export interface Acknowledgement {
  readonly lane: string
  readonly atMs: number
  readonly count: number
}

export type ConsumerEvent =
  | ({
      readonly kind: 'delivered'
      readonly value: string
      readonly atMs: number
      readonly call?: string
    } & Place)
  /** The cluster reported that this many messages were deleted before the next delivery. */
  | { readonly kind: 'skipped'; readonly partition: string; readonly count: number }
  /** The cluster confirmed the acknowledgement of this offset. */
  | ({ readonly kind: 'acknowledged' } & Place)
  /** A request that started at this time returned no messages. */
  | { readonly kind: 'empty'; readonly startedMs: number }

export interface ConsumerHistory {
  readonly name: string
  readonly topic: string
  readonly ack: 'auto' | 'manual'
  /** True if the consumer was registered after retention had started deleting messages. */
  readonly isLate: boolean
  readonly events: ConsumerEvent[]
  /**
   * How the consumer ended. `nothing-left`: it read to the end. `refused`: it does not allow gaps, and unread messages
   * were deleted. `cut-off`: the run ended, or a request failed unexpectedly.
   */
  end: 'nothing-left' | 'refused' | 'cut-off'
}

/** A worker's ack, nack or lease extension, from request to response. */
export interface Settlement {
  readonly kind: 'acknowledged' | 'extended' | 'returned'
  readonly startedMs: number
  readonly endedMs: number
  /** False if the worker's lease had expired, or no response arrived. */
  readonly done: boolean
}

export interface LeasedDelivery extends Place {
  readonly value: string
  readonly ackId: string
  readonly deliveryCount: number
  /** The job's own limit. */
  readonly deliveriesMax?: number | undefined
  /** When the consume request was sent. `atMs` is when its response arrived. */
  readonly askedMs: number
  readonly atMs: number
  /** The worker's settlements in order. Empty if the worker died first. */
  readonly settlements: Settlement[]
}

/** A job's status, which was true at some time between the request and the response. */
export interface JobReport {
  readonly job: string
  readonly state: string
  readonly result: unknown
  readonly askedMs: number
  readonly atMs: number
}

export interface JobRequests {
  /** In the order in which their responses arrived. */
  readonly reports: JobReport[]
  readonly cancelRequests: Set<string>
}

export interface LeasedHistory {
  readonly name: string
  readonly topic: string
  readonly deadLetterTopic: string
  readonly order: 'any' | 'key' | 'fair'
  readonly keyConcurrency?: number | undefined
  /** Set if each ack stores its ack id as the job's result, and a client reads and cancels jobs. */
  readonly jobs?: JobRequests | undefined
  readonly leaseMs: number
  /** The deliveries, in the order in which their responses arrived. */
  readonly deliveries: LeasedDelivery[]
  deaths: number
}

/** A request that changes the metadata. */
export interface Registration {
  readonly kind: 'topic' | 'producer' | 'consumer'
  readonly topic: string
  /** Absent for topics, and for requests with an unknown outcome. */
  readonly id?: number
  readonly startedMs: number
  readonly endedMs: number
  readonly outcome: 'acknowledged' | 'unknown'
}

/** A valid request that failed with an error that is not retriable. */
export interface WrongResponse {
  readonly call: string
  readonly status: number
  readonly body: string
  readonly atMs: number
}

export interface History {
  readonly sent: readonly SentMessage[]
  readonly consumers: readonly ConsumerHistory[]
  readonly leased: readonly LeasedHistory[]
  readonly transactions?: TransactionHistory | undefined
  readonly registrations: readonly Registration[]
  readonly wrongResponses: readonly WrongResponse[]
  /** The number of messages that each partition must retain, by topic. Topics without retention are omitted. */
  readonly kept: ReadonlyMap<string, number>
}

export interface StoredMessage {
  readonly offset: number
  readonly value: string
}

/** The messages in one broker's database. */
export interface ReplicaContents {
  readonly brokerId: number
  /** The messages by partition name, in offset order. */
  readonly partitions: ReadonlyMap<string, readonly StoredMessage[]>
  readonly starts: ReadonlyMap<string, number>
}

/** The metadata as one broker's database shows it. */
export interface MetadataContents {
  readonly brokerId: number
  readonly topics: readonly string[]
  readonly producers: ReadonlyMap<number, string>
  readonly consumers: ReadonlyMap<number, string>
}

/** The final contents of the cluster after all faults are healed. */
export interface Contents {
  /** True if the drill does not read the brokers' databases. */
  readonly isApiOnly?: boolean
  readonly replicas: readonly ReplicaContents[]
  /** The messages that a new consumer reads through the public API. */
  readonly read: ReadonlyMap<string, readonly StoredMessage[]>
  readonly metadata: readonly MetadataContents[]
  readonly topics: readonly string[]
}

export interface Violation {
  readonly check: string
  readonly detail: string
}

/** Returns the highest log start offset among a partition's replicas. `checkRetention` verifies that they agree. */
export function logStartOf(partition: string, { replicas }: Contents): number {
  return Math.max(0, ...replicas.map(({ starts }) => starts.get(partition) ?? 0))
}

export function isFinal({ state }: Pick<JobReport, 'state'>): boolean {
  return state === 'completed' || state === 'failed' || state === 'cancelled'
}
