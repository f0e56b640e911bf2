import { decodeRecords, encodeRecordBatch, type RecordData, withAppendTime } from '@sluice/domain'
import { asBuffer, Task } from '@sluice/foundation'
import {
  type GroupRecord,
  isTransactionRecord,
  StoredGroups,
  StoredTransactions,
  type TransactionRecord,
} from '@sluice/kafka-groups'
import type { PartitionLeader, PartitionReplica } from '../../replica/partition-replica.js'
import type { KafkaParts } from '../kafka-parts.js'

type Parts = Pick<KafkaParts, 'reader' | 'source'>
type LogRecord = GroupRecord | TransactionRecord

export interface LogContents {
  readonly groups: StoredGroups
  readonly transactions: StoredTransactions
}

interface Copyable extends Pick<StoredGroups, 'names' | 'usedAt' | 'sizeBytesOf'> {
  recordsOf(name: string): readonly LogRecord[]
}

const PAGE = { bytesMax: 1024 * 1024, messagesMax: 4000 }
/** A batch takes no more records once it has this size. */
const BATCH_BYTES = 512 * 1024
/** The log is rewritten when it is this many times the size of its state, and at least `REWRITE_BYTES_MIN`. */
const REWRITE_FACTOR = 4
const REWRITE_BYTES_MIN = 1024 * 1024

interface Batch {
  readonly records: RecordData[]
  sizeBytes: number
}

/**
 * One partition of the group log, for the duration of one leadership. Records are committed in the order of their
 * appends, and none is written after one has failed, so the log always holds a prefix of them.
 */
export class GroupLog {
  readonly leader: PartitionLeader
  readonly #parts: Parts
  /** The batch that collects records while the one before it is being committed. */
  #open: Batch | undefined
  #committed: Promise<void> = Promise.resolve()
  #hasFailed = false
  /** The size of the records since the log's start, including uncommitted ones. */
  #sizeBytes = 0
  /**
   * How much larger the last copy was than the state's estimate, which omits group names and JSON escapes. Without it, a
   * fresh copy could need a rewrite again, forever.
   */
  #inflation = 1

  constructor(leader: PartitionLeader, parts: Parts) {
    this.leader = leader
    this.#parts = parts
  }

  /** False once leadership has changed or an append has failed. */
  get isWritable(): boolean {
    return !this.#hasFailed && this.leader.isCurrent
  }

  /** Reads the whole log. Call it once, before the first append. */
  async load(): Promise<LogContents> {
    const { sizeBytes, ...contents } = await readGroupLog(
      this.leader.replica,
      this.#parts,
      () => this.isWritable,
    )
    this.#sizeBytes += sizeBytes
    return contents
  }

  /** @param timestamp when the group was used, from which a later coordinator knows its idle time */
  append(record: LogRecord, timestamp: number): void {
    if (this.#open === undefined || this.#open.sizeBytes >= BATCH_BYTES) this.#open = this.#openBatch()
    const value = Buffer.from(JSON.stringify(record))
    const key = Buffer.from(isTransactionRecord(record) ? record.transactionalId : record.group)
    this.#open.records.push({ timestamp, key, value, headers: [] })
    this.#open.sizeBytes += value.length
    this.#sizeBytes += value.length
  }

  /** Resolves when all records that were appended so far are committed. @throws BrokerError NOT_LEADER, OVERLOADED */
  committed(): Promise<void> {
    return this.#committed
  }

  needsRewrite(stateBytes: number): boolean {
    return this.#sizeBytes > Math.max(REWRITE_FACTOR * this.#inflation * stateBytes, REWRITE_BYTES_MIN)
  }

  /**
   * Appends a copy of every group and transactional id, and then deletes the records from before the first copy. Each copy
   * equals the state at its place in the log, so other appends may come in between, and a crash at any point loses nothing.
   * @param states the state of all appended records, which the caller keeps current
   */
  async rewrite(...states: readonly Copyable[]): Promise<void> {
    const supersededBytes = this.#sizeBytes
    await this.#committed
    const start = this.leader.replica.nextOffset
    let copiedBytes = 0
    let estimatedBytes = 0
    for (const stored of states)
      for (const name of stored.names()) {
        const pageEnd = this.#sizeBytes - (this.#sizeBytes % BATCH_BYTES) + BATCH_BYTES
        const bytesBefore = this.#sizeBytes
        for (const record of stored.recordsOf(name)) this.append(record, stored.usedAt(name)!)
        copiedBytes += this.#sizeBytes - bytesBefore
        estimatedBytes += stored.sizeBytesOf(name)
        // Waiting once per batch keeps commits from queueing behind the whole copy.
        if (this.#sizeBytes >= pageEnd) await this.#committed
      }
    await this.#committed
    await this.leader.trim(start)
    this.#sizeBytes -= supersededBytes
    this.#inflation = copiedBytes > estimatedBytes ? copiedBytes / estimatedBytes : 1
  }

  #openBatch(): Batch {
    const batch: Batch = { records: [], sizeBytes: 0 }
    this.#committed = this.#committed.then(async () => {
      if (this.#open === batch) this.#open = undefined
      if (!this.isWritable) throw this.leader.replica.notLeader()
      await this.leader.appends.produce(encodeRecordBatch({ records: withAppendTime(batch.records) }))
    })
    this.#committed.catch(() => (this.#hasFailed = true))
    return batch
  }
}

/** Reads the applied records of any replica. @throws BrokerError NOT_LEADER if it is trimmed meanwhile, or no longer wanted */
export async function readGroupLog(
  replica: PartitionReplica,
  parts: Parts,
  isWanted: () => boolean = () => true,
): Promise<LogContents & { readonly sizeBytes: number }> {
  let sizeBytes = 0
  const groups = new StoredGroups()
  const transactions = new StoredTransactions(parts.source.state.clusterId)
  const task = new Task('loading of Kafka groups', { owner: replica.info.groupId })
  for (let offset = replica.logStart; offset < replica.nextOffset;) {
    if (task.isDue(Math.min(replica.nextOffset - offset, PAGE.messagesMax))) await task.yield()
    const batches = await parts.reader.batchesAt(replica, offset, PAGE)
    if (batches === undefined || !isWanted()) throw replica.notLeader()
    for (const { bytes, lastOffset } of batches) {
      for (const { value, timestamp } of decodeRecords(bytes)) {
        const record = JSON.parse(asBuffer(value!).toString()) as LogRecord
        if (isTransactionRecord(record)) transactions.apply(record, timestamp)
        else groups.apply(record, timestamp)
        sizeBytes += value!.length
      }
      offset = lastOffset + 1
    }
  }
  return { groups, transactions, sizeBytes }
}
