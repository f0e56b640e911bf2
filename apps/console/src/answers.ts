/** The API response fields that the console displays. */

export interface Broker {
  readonly broker_id: number
  readonly host: string
  readonly port: number
  readonly rack: string
  readonly status: 'alive' | 'dead'
  readonly state: string
  readonly replicas: number
  readonly leads: number | null
  readonly lag: number
  /** Total messages ever appended to the partitions that this broker leads. */
  readonly appended: number | null
  readonly version: string | null
  readonly disk: { readonly free_bytes: number; readonly total_bytes: number } | null
  /** Present while the broker cannot write to its database. */
  readonly flush_stall?: {
    readonly duration_ms: number
    readonly reason: string
    readonly partitions: readonly string[]
  }
}

export interface Plan {
  readonly rebalance_id: number
  readonly state: string
  readonly reason: string
  readonly moves: readonly { readonly partition: string; readonly state: string; readonly reason?: string }[]
}

export interface Topic {
  readonly name: string
  readonly partitions: readonly string[]
  readonly closing: readonly string[]
  readonly replication_factor: number
  readonly growth?: string
  readonly retention_ms?: number
  readonly retention_bytes?: number
  readonly retention_messages?: number
  readonly retention_by_key?: boolean
  readonly message_bytes_max?: number
  readonly acks?: string
  readonly created_at: string
}

export interface PartitionPlace {
  readonly partition: string
  readonly replicas: readonly number[]
  readonly leader: number | null
  readonly start: number | null
  readonly end: number | null
}

export interface Message {
  readonly partition: string
  readonly offset: number
  readonly timestamp: number
  readonly message?: string
  readonly message_base64?: string
  readonly key?: string
  readonly key_base64?: string
  readonly headers?: Readonly<Record<string, string>>
}

export interface Looked {
  readonly messages: readonly Message[]
  readonly partitions: readonly {
    readonly partition: string
    readonly start: number
    readonly from: number
    readonly to: number
    readonly end: number
  }[]
}

export interface Group {
  readonly group: string
  readonly topic: string
  readonly consumer_id: number
  readonly ack: string
  readonly paused: boolean
}

export interface GroupTopic extends Omit<Group, 'group'> {
  readonly lag: number
  readonly partitions: readonly {
    readonly partition: string
    readonly cursor: number
    readonly end: number
    readonly lag: number
  }[]
  readonly members?: readonly { readonly member: string; readonly partitions: readonly string[] }[]
}

export interface AuditEvent {
  readonly id: number
  readonly time: string
  readonly kind: string
  readonly subject: string
  readonly reason: string | null
  readonly by: string | null
}

export interface HealthCheck {
  readonly id: number
  readonly status: 'alive' | 'dead'
  readonly last_seen_at: string
  readonly reason: string
}
