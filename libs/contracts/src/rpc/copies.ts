import type { OutcomeSequence } from '@sluice/domain'
import { brokerRpc, embedded, emptyJson, jsonResponse, partitionRpc } from '../calls/define-rpc.js'
import { bytes, type Codec, field, repeated, rest, struct } from '../calls/field.js'
import * as json from '../calls/json-shape.js'
import { damagedRange } from './damage.js'

/**
 * The parts of a partition's state, which a backup captures at different times. `consumers` holds the cursors and leases.
 * `producers` holds the end offset, sequence numbers, dedup keys and source positions.
 */
export const STATE_PARTS = ['consumers', 'producers'] as const
export type StatePart = (typeof STATE_PARTS)[number]

/** The Raft position of a snapshot, with the configuration in base64. */
export const SNAPSHOT_META = { index: json.number, term: json.number, configuration: json.string }

export interface BackupChunk<Head> {
  readonly head: Head
  readonly bytes: Uint8Array
}

export function chunkWith<Head>(head: json.Shape<Head>): Codec<BackupChunk<Head>> {
  const chunk = struct({ head: embedded(bytes, jsonResponse<unknown>(head)), bytes: rest })
  return chunk as Codec<BackupChunk<Head>>
}

/** Damaged data that an incomplete backup lacks, with its offsets [from, to) if it has any. */
const omission = json.object({
  what: json.string,
  from: json.optional(json.number),
  to: json.optional(json.number),
})
export type Omission = json.Of<typeof omission>
const omitted = json.optional(json.array(omission))

const stateCall = json.object({
  part: json.oneOf(...STATE_PARTS),
  /** The snapshot to continue reading. If the leader does not have it, the response begins a new one. */
  snapshot: json.optional(json.string),
  /** In bytes. */
  position: json.number,
  /** Set if the client reads the job outcomes separately. */
  readsOutcomes: json.optional(json.boolean),
})
export type BackupStateCall = json.Of<typeof stateCall>

const stateHead = json.object({
  snapshot: json.string,
  sizeBytes: json.number,
  start: json.number,
  end: json.number,
  /** See `TransactionsSnapshot`. */
  droppedEnd: json.optional(json.number),
  removedEnd: json.optional(json.number),
  /** True if the snapshot's consumers have outcomes that it does not include. */
  hasOutcomes: json.optional(json.boolean),
  /** Whether the partition has ever been part of a Kafka transaction. */
  hasTransactions: json.optional(json.boolean),
  omitted,
})
export type BackupStateHead = json.Of<typeof stateHead>

/** Describes the partition at the time when the batches were read. */
const batchesHead = json.object({
  start: json.number,
  end: json.number,
  term: json.number,
  /** The Raft log index of the newest compaction that the leader knows of, or 0. */
  compactedIndex: json.number,
  /** No message of the page before this offset is aborted, or ever will be. */
  committedTo: json.optional(json.number),
  removedEnd: json.optional(json.number),
  omitted,
})
export type BackupBatchesHead = json.Of<typeof batchesHead>

const BATCH_RANGE = { groupId: json.natural, from: json.natural, to: json.natural }

const rangeDigest = json.object({
  digest: json.string,
  batchCount: json.number,
  logStart: json.number,
  nextOffset: json.number,
  appliedIndex: json.number,
  newestIndex: json.number,
  openDigest: json.optional(json.string),
  abortedDigest: json.optional(json.string),
  removedAbortsEnd: json.optional(json.number),
  /** Set if the replica has no vote. */
  isRepairing: json.optional(json.boolean),
})

const sequence = json.natural as json.Shape<OutcomeSequence>

const outcomeWindow = {
  keptFrom: json.object({ completed: sequence, failed: sequence, cancelled: sequence }),
  next: sequence,
}

/** Selects a consumer's outcomes by offset and by sequence number. */
const outcomeRange = json.object({
  ...BATCH_RANGE,
  consumerId: json.natural,
  window: json.object(outcomeWindow),
})

/** Describes the state of the database, and the first part of the range, which ends at `to`. */
const OUTCOMES_HEAD = {
  appliedIndex: json.number,
  position: json.optional(json.object({ ...outcomeWindow, removedTo: sequence })),
  to: json.natural,
}

/** A place among the outcomes of all of a partition's consumers. */
const outcomePlace = json.object({ consumerId: json.natural, offset: json.natural })
export type OutcomePlace = json.Of<typeof outcomePlace>

const storedBatch = field<{ readonly term: number; readonly index: number; readonly bytes: Uint8Array }>({
  write: (writer, batch) => writer.u32(batch.bytes.length).f64(batch.term).f64(batch.index).raw(batch.bytes),
  read(reader) {
    const length = reader.u32()
    return { term: reader.natural(), index: reader.natural(), bytes: reader.bytes(length) }
  },
})

const outcomesCall = json.object({ place: outcomePlace, end: json.natural })
const outcomesHead = json.object({ next: json.optional(outcomePlace), omitted })

/** RPCs that copy a partition's stored data to a backup or to another replica. */
export const COPY_RPCS = {
  /** Reads a page of record batches from an offset. */
  BACKUP_BATCHES: partitionRpc({
    method: 70,
    retry: 'query',
    request: json.number,
    response: chunkWith(batchesHead),
  }),
  BACKUP_STATE: partitionRpc({
    method: 71,
    retry: 'query',
    request: stateCall,
    response: chunkWith(stateHead),
  }),
  /** Reads the next job outcomes before the offset `end`. `next` is absent after the last. */
  BACKUP_OUTCOMES: partitionRpc({
    method: 300,
    retry: 'query',
    request: outcomesCall,
    response: chunkWith(outcomesHead),
  }),
  /** These three are like those of a backup, but leave out damaged data instead of failing. */
  SALVAGE_BATCHES: partitionRpc({
    method: 315,
    retry: 'query',
    request: json.number,
    response: chunkWith(batchesHead),
  }),
  SALVAGE_STATE: partitionRpc({
    method: 316,
    retry: 'query',
    request: stateCall,
    response: chunkWith(stateHead),
  }),
  SALVAGE_OUTCOMES: partitionRpc({
    method: 317,
    retry: 'query',
    request: outcomesCall,
    response: chunkWith(outcomesHead),
  }),
  OUTCOMES_DIGEST: brokerRpc({
    method: 301,
    retry: 'query',
    request: outcomeRange,
    response: json.object({ ...OUTCOMES_HEAD, digest: json.string }),
  }),
  /** Returns the outcomes as lines. */
  OUTCOMES_READ: brokerRpc({
    method: 302,
    retry: 'query',
    request: outcomeRange,
    response: chunkWith(json.object(OUTCOMES_HEAD)),
  }),
  /** Opens a snapshot for a broker whose database has lost the partition. */
  COPY_OPEN: brokerRpc({
    method: 24,
    retry: 'query',
    request: json.object({ groupId: json.number }),
    response: json.object({ id: json.string, ...SNAPSHOT_META, sizeBytes: json.number }),
  }),
  /** Like `COPY_OPEN`, for the intact parts of a damaged state. They are at the given position if the log reaches it. */
  PARTS_OPEN: brokerRpc({
    method: 430,
    retry: 'query',
    request: json.object({
      groupId: json.natural,
      appliedIndex: json.natural,
      appliedTerm: json.natural,
      parts: json.array(json.string),
    }),
    response: json.object({
      id: json.string,
      ...SNAPSHOT_META,
      sizeBytes: json.number,
      parts: json.array(json.string),
    }),
  }),
  /** Describes a replica whose state is lost, and fails for any other. */
  LOSS_REPORT: brokerRpc({
    method: 431,
    retry: 'query',
    request: json.object({ groupId: json.natural }),
    response: json.object({
      damaged: json.array(json.string),
      /** The damaged tables that no other replica could supply. Absent before the first attempt. */
      lacking: json.optional(json.array(json.string)),
      isOpen: json.boolean,
      storedIndex: json.natural,
      compactedIndex: json.natural,
      lastIndex: json.natural,
      lastTerm: json.natural,
    }),
  }),
  COPY_READ: brokerRpc({
    method: 25,
    retry: 'query',
    request: json.object({ id: json.string, offset: json.number, length: json.number }),
    response: rest,
  }),
  RANGE_DIGEST: brokerRpc({
    method: 27,
    retry: 'query',
    request: json.object(BATCH_RANGE),
    response: json.object({ found: json.nullable(rangeDigest) }),
  }),
  /** Reads the first intact batches of a range. They begin after `from` if its batch is damaged or missing. */
  RANGE_READ: brokerRpc({
    method: 28,
    retry: 'query',
    request: json.object(BATCH_RANGE),
    response: repeated(storedBatch),
  }),
  /** Replaces a range with the batches of the broker `source`, which must have this digest. */
  RANGE_REPAIR: brokerRpc({
    method: 29,
    retry: 'idempotent',
    request: json.object({ ...BATCH_RANGE, digest: json.string, source: json.natural }),
    response: emptyJson,
  }),
  /** Reads a range, replaces its damaged and missing batches with other replicas', and returns the damage. */
  RANGE_INSPECT: brokerRpc({
    method: 240,
    retry: 'idempotent',
    request: json.object(BATCH_RANGE),
    response: json.object({ damaged: json.array(damagedRange) }),
  }),
}
