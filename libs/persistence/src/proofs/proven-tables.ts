/** The tables for which a migration calls `prove_rows`, each with its parent. */
export const PROVEN = {
  partition_state: null,
  consumer_cursors: 'partition_state',
  consumer_leases: 'partition_state',
  job_outcomes: 'partition_state',
  producer_sequences: 'partition_state',
  fenced_keys: 'partition_state',
  dedup_keys: 'partition_state',
  held_keys: 'partition_state',
  source_positions: 'partition_state',
  producer_transactions: 'partition_state',
  aborted_ranges: 'partition_state',
  priority_spans: 'partition_state',
  job_tickets: 'partition_state',
  outcome_chunks: 'partition_state',
  copied_outcomes: null,
  schedule_indexes: null,
  scheduled_messages: null,
  brokers: null,
  topics: null,
  partitions: null,
  replicas: null,
  erased_ranges: null,
  producers: null,
  consumers: null,
  health_checks: null,
  audit_events: null,
  replaced_ranges: null,
  batch_slices: null,
  leftover_batches: null,
  removed_groups: null,
  dropped_replicas: null,
} as const

export type ProvenTable = keyof typeof PROVEN

/** Only `verify` and the scrub check the proofs of these tables. Each has the reason why a broker can continue with its remaining rows. */
export const BOOKKEEPING: Readonly<Partial<Record<ProvenTable, string>>> = {
  replaced_ranges: 'Each row has a checksum, and is only needed if the batches are damaged too.',
  batch_slices: "It is compared with PostgreSQL's catalogue.",
  leftover_batches: 'A row deletes nothing of a stored partition, and a lost row only delays a deletion.',
  removed_groups: 'The metadata log repeats the deletion before the replica could be created again.',
  dropped_replicas: 'The metadata log repeats the move before the replica could be created again.',
}

/** Every table without proofs, with the reason why it needs none. */
export const UNPROVEN: Readonly<Record<string, string>> = {
  row_proofs: "A lost or outdated proof differs from its rows, or from its parent's proof.",
  metadata_state: "It must match the snapshot's chunks and the Raft log.",
  metadata_snapshot_chunks: "Each chunk has its snapshot's index, the number of chunks and a checksum.",
  record_batches: 'Batches have checksums and consecutive offsets.',
  copied_batches: 'Batches have checksums and consecutive offsets.',
  compressing_batches: 'No row outlasts its transaction.',
  batch_ranges: "A wrong range causes a gap, and is rebuilt from the slices' rows.",
  kysely_migration: 'Its comment has a copy of its rows.',
  incompatible_migrations: 'Its comment has a copy of its rows.',
}

export function isProven(table: string): table is ProvenTable {
  return Object.hasOwn(PROVEN, table)
}

export function childrenOf(parent: ProvenTable): readonly ProvenTable[] {
  return Object.keys(PROVEN)
    .filter(isProven)
    .filter((table) => PROVEN[table] === parent)
}
