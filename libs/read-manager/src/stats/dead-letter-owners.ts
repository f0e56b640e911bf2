import type { PartitionClient } from '@sluice/broker-client'
import type { MessagePosition } from '@sluice/contracts'
import { BrokerError, type Origin, originOf } from '@sluice/domain'
import { erasedOf } from '@sluice/metadata'
import { recordsOf } from '../consume/fetched-records.js'
import type { PartitionSnapshot } from './snapshot.js'

/** Consecutive dead letters of one consumer and kind, at the offsets in [from, to) that are not erased. */
interface Run extends Pick<Origin, 'topic' | 'consumerId' | 'hasExpired'> {
  readonly from: number
  to: number
  /** The number and the size of those that were read. */
  readCount: number
  readBytes: number
}

/** Some of the dead letters of a consumer's expired jobs. */
export interface ExpiredLetters extends Pick<Origin, 'topic' | 'consumerId'> {
  readonly count: number
  /** An estimate. */
  readonly bytes: number
}

interface Scanned {
  runs: Run[]
  /** The offset at which the scan continues. */
  next: number
}

/** The scan of a partition stops at this number of runs, until some of its dead letters are removed. */
const RUNS_MAX = 5000
/** Maximum number of reads in one update. */
const READS_MAX = 32
const READ = { messagesMax: 1000, bytesMax: 1024 * 1024 }
const TIME = { timeoutMs: 2000 }

/**
 * Counts the dead letters of each consumer. The groups of a topic share a dead-letter topic by default, so this reads
 * the headers of each dead letter, once.
 */
export class DeadLetterOwners {
  readonly #client: Pick<PartitionClient, 'read'>
  /** By Raft group id. */
  #scanned = new Map<number, Scanned>()

  constructor(client: Pick<PartitionClient, 'read'>) {
    this.#client = client
  }

  /** Reads some of the new dead letters, and forgets all other partitions. Calls must not overlap. */
  async update(partitions: readonly PartitionSnapshot[]): Promise<void> {
    const known = this.#scanned
    this.#scanned = new Map(
      partitions.map(({ info }) => [info.groupId, known.get(info.groupId) ?? { runs: [], next: 0 }]),
    )
    const unread = partitions.filter((partition) => {
      const { info, led } = partition
      if (led === undefined) return false
      const scanned = this.#scanned.get(info.groupId)!
      const erased = erasedOf(info)
      scanned.runs = scanned.runs.filter(({ from, to }) => to > erased.firstKept(Math.max(from, led.start)))
      scanned.next = erased.firstKept(Math.max(scanned.next, led.start))
      return this.#mayContinue(partition)
    })
    const some = unread.slice(0, READS_MAX)
    await Promise.all(some.map((partition) => this.#scan(partition, Math.floor(READS_MAX / some.length))))
  }

  /** Returns a consumer's number of dead letters in the partitions, or `null` if they have not all been read. */
  count(consumerId: number, partitions: readonly PartitionSnapshot[]): number | null {
    if (partitions.some((one) => one.led === undefined || this.unreadCount([one]) > 0)) return null
    const counts = partitions.flatMap((partition) =>
      this.#runsOf(partition).map((run) => (run.consumerId === consumerId ? countOf(run, partition) : 0)),
    )
    return counts.reduce((sum, count) => sum + count, 0)
  }

  /** Counts the messages that the scan has not reached. */
  unreadCount(partitions: readonly PartitionSnapshot[]): number {
    const counts = partitions.map((partition) =>
      countOf({ from: this.#scanned.get(partition.info.groupId)?.next ?? 0, to: Infinity }, partition),
    )
    return counts.reduce((sum, count) => sum + count, 0)
  }

  /** Returns the dead letters of expired jobs that have been read, by consumer. */
  expired(partitions: readonly PartitionSnapshot[]): readonly ExpiredLetters[] {
    const byConsumer = new Map<number, ExpiredLetters>()
    for (const partition of partitions)
      for (const run of this.#runsOf(partition).filter(({ hasExpired }) => hasExpired === true)) {
        const { topic, consumerId, readBytes, readCount } = run
        const { count = 0, bytes = 0 } = byConsumer.get(consumerId) ?? {}
        const added = countOf(run, partition)
        byConsumer.set(consumerId, {
          topic,
          consumerId,
          count: count + added,
          bytes: bytes + (added * readBytes) / readCount,
        })
      }
    return [...byConsumer.values()]
  }

  /** Returns the newest message of a partition that has not been discarded, and is not known to have expired. */
  newestFailure(partition: PartitionSnapshot): readonly MessagePosition[] {
    const { info, led } = partition
    if (led === undefined) return []
    const erased = erasedOf(info)
    let offset = erased.lastKept(led.end)
    for (const { from, to, hasExpired } of this.#runsOf(partition).toReversed())
      if (hasExpired === true && from <= offset && offset < to) offset = erased.lastKept(from)
    return offset < led.start ? [] : [[info.groupId, offset]]
  }

  #runsOf({ info }: PartitionSnapshot): readonly Run[] {
    return this.#scanned.get(info.groupId)?.runs ?? []
  }

  #mayContinue(partition: PartitionSnapshot): boolean {
    return this.unreadCount([partition]) > 0 && this.#runsOf(partition).length < RUNS_MAX
  }

  async #scan(partition: PartitionSnapshot, readsMax: number): Promise<void> {
    try {
      for (let reads = 0; reads < readsMax && this.#mayContinue(partition); reads++)
        if (!(await this.#read(partition))) return
    } catch (error) {
      // The count stays unknown, and the next update retries.
      if (!(error instanceof BrokerError)) throw error
    }
  }

  /** Returns false if it made no progress, as behind an open transaction. */
  async #read({ info }: PartitionSnapshot): Promise<boolean> {
    const { groupId } = info
    const erased = erasedOf(info)
    const scanned = this.#scanned.get(groupId)!
    const response = await this.#client.read(groupId, { offset: scanned.next, ...READ }, TIME)
    const records = recordsOf(response)
    const meanBytes = response.batches.reduce((sum, { length }) => sum + length, 0) / records.length
    for (const record of records) {
      const { offset } = record
      // A count grants no access, so it also trusts the public headers, which are all that version 0.3.0 wrote.
      const origin = originOf(record, true)
      if (origin === undefined) continue
      const last = scanned.runs.at(-1)
      const isAlike = last?.consumerId === origin.consumerId && last.hasExpired === origin.hasExpired
      if (!isAlike || erased.firstKept(last.to) < offset)
        scanned.runs.push({ ...origin, from: offset, to: offset, readCount: 0, readBytes: 0 })
      const run = scanned.runs.at(-1)!
      run.to = offset + 1
      run.readCount++
      run.readBytes += meanBytes
    }
    if (response.to <= scanned.next) return false
    scanned.next = erased.firstKept(response.to)
    return true
  }
}

/** Counts the messages in a range that the partition had at its snapshot. */
function countOf(range: Pick<Run, 'from' | 'to'>, { info, led }: PartitionSnapshot): number {
  if (led === undefined) return 0
  const [from, to] = [Math.max(range.from, led.start), Math.min(range.to, led.end)]
  return Math.max(to - from, 0) - erasedOf(info).count(from, to)
}
