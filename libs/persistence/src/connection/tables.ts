import type { Generated } from 'kysely'
import type { TopicSettingFields } from '@sluice/domain'
import type { CursorRow } from '@sluice/partition'

/**
 * The columns of the tables, except for some that only SQL text names. The files in `migrations/` document their meaning. A
 * bigint is read as a number.
 */
export interface Tables {
  record_batches: {
    group_id: number
    base_offset: number
    last_offset: number
    term: number
    raft_index: number
    base_timestamp: number
    max_timestamp: number
    latest_timestamp: number
    end_bytes: number
    bytes: Buffer
    runs: Buffer | null
    timestamp_deltas: number[]
    key_starts: number[]
    key_lengths: number[]
    value_starts: number[]
    value_lengths: number[]
    offset_deltas: number[] | null
    keys: Buffer[] | null
    /** Uses all 64 bits, so it must be selected as text. */
    producer_id: string | null
    slice: number
  }
  copied_batches: {
    group_id: number
    base_offset: number
    last_offset: number
    term: number
    raft_index: number
    max_timestamp: number
    bytes: Buffer
  }
  leftover_batches: { group_id: number; slice: number }
  batch_slices: { slice: number; compacted_bytes: Generated<number> }
  batch_ranges: { group_id: number; first_offset: number; slice: number }
  partition_state: {
    group_id: number
    topic: string
    number: number
    applied_index: number
    applied_term: number
    next_offset: number
    log_start: number
    closed: boolean
    appended_at: number
    latest_timestamp: number | null
    end_bytes: number
    compacted: Generated<boolean>
    joined_to: Generated<number>
    stable_offset: number | null
    dropped_aborts_end: number | null
    removed_aborts_end: Generated<number>
    replaced_index: Generated<number>
    slice: number | null
    configuration: Buffer | null
    log_configuration: Buffer | null
  }
  schedule_indexes: {
    id: number
    group_id: number | null
    topic: string
    indexed_to: number
    leader_epoch: Generated<number>
    message_count: Generated<number>
    round: string | null
  }
  dropped_replicas: { group_id: number; move_id: number }
  removed_groups: { group_id: number }
  consumer_cursors: {
    group_id: number
    consumer_id: number
    cursor: number
    last_acked: NonNullable<CursorRow['lastAcked']> | null
    known_from: number | null
    outcome_log: NonNullable<CursorRow['outcomeLog']> | null
    grants: unknown
  }
  consumer_leases: {
    group_id: number
    consumer_id: number
    first_offset: number
    state: string
    lease: string
  }
  job_outcomes: {
    group_id: number
    consumer_id: number
    first_offset: number
    outcomes: string
    discarded: Generated<number>
    dropped: Generated<number>
    claimed: Generated<number>
    run_end: Generated<number>
  }
  metadata_state: {
    single: boolean
    applied_index: number
    applied_term: number
    snapshot: string | null
    snapshot_index: number | null
    snapshot_term: number | null
  }
  metadata_snapshot_chunks: {
    number: number
    bytes: Buffer
  }
  brokers: {
    id: number
    host: string
    port: number
    uuid: string
    created_at: number
    rack: string
    state: string
  }
  topics: { [Column in keyof TopicSettingFields]-?: Required<TopicSettingFields>[Column] | null } & {
    name: string
    replication_factor: number
    partition_count: number
    key_partitions: number
    growth: string | null
    growth_limit: number | null
    growth_max: number | null
    created_at: number
  }
  partitions: {
    group_id: number
    topic: string
    number: number
    name: string
    closing: boolean
    created_at: number
  }
  erased_ranges: { group_id: number; block: number; first_offset: number; last_offset: number; mask: number }
  replicas: { group_id: number; broker_id: number; position: number }
  producers: { id: number; topic: string; created_at: number }
  consumers: {
    id: number
    topic: string
    start_kind: string
    start_time: number | null
    ack: string
    auto_offset_reset: string
    created_at: number
    /** The lease settings of a consumer with per-message acknowledgement. */
    leases: object | null
    paused: boolean
    group_name: string | null
  }
  health_checks: {
    actor_type: string
    actor_id: number
    last_seen_at: number
    status: string
    since: number
    reason: string
  }
  audit_events: {
    id: number
    at: number
    kind: string
    subject: string
    reason: string
    asked_by: string | null
  }
  messages: {
    topic: string
    partition: string
    partition_number: number
    message_offset: number
    produced_at: Date
    key: string | null
    value: string | null
    value_bytes: Buffer | null
    job_priority: number | null
    job_retry_options: object | null
    key_bytes: Buffer | null
  }
}
