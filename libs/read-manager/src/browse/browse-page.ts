import type { StoredRecord } from '@sluice/domain'
import { sizeOfRecord } from '../consume/fetched-records.js'
import { MessageJson } from '../consume/message-json.js'
import type { Demand } from '../responses/response-budget.js'
import { mergeRecords } from './merged-records.js'

/** The offsets [from, to) of a partition that a browse request scanned, and the partition's start and end offsets. */
interface ScannedRange {
  readonly partition: string
  readonly start: number
  readonly from: number
  readonly to: number
  readonly end: number
}

export interface Found extends ScannedRange {
  readonly records: readonly StoredRecord[]
}

export interface Page {
  /** Comma-separated JSON objects. */
  readonly messages: Uint8Array
  readonly count: number
  readonly partitions: readonly ScannedRange[]
}

type Merged = ReturnType<typeof mergeRecords>

/** A browse response ends with the message that makes it this large, or earlier if memory is short. */
export const RESPONSE_BYTES = 8 * 1024 * 1024

/** Collects the partitions' results for one browse response, and keeps only the messages that can still be in it. */
export class BrowsePage {
  readonly #messagesMax: number
  readonly #bytesMax: number
  readonly #isForward: boolean
  /** Has holes for the partitions that are still being read. */
  #found: Found[] = []

  constructor({ messagesMax, bytesMax }: Pick<Demand, 'messagesMax' | 'bytesMax'>, isForward: boolean) {
    this.#bytesMax = bytesMax
    this.#messagesMax = messagesMax
    this.#isForward = isForward
  }

  /** @param index the partition's position in the response */
  add(index: number, found: Found): void {
    this.#found[index] = found
    if (found.records.length === 0) return
    const candidates = this.#candidates()
    let sizeBytes = 0
    const end = candidates.findIndex(({ record }) => (sizeBytes += sizeOfRecord(record)) >= this.#bytesMax)
    this.#keep(end === -1 ? candidates : candidates.slice(0, end + 1))
  }

  /** Runs as a task. */
  *finish(): Generator<number, Page> {
    const kept: Merged[number][] = []
    let sizeBytes = 0
    for (const candidate of this.#candidates()) {
      if (sizeBytes >= this.#bytesMax) break
      yield sizeOfRecord(candidate.record) / 1024
      sizeBytes += sizeAsJson(candidate.record)
      kept.push(candidate)
    }
    this.#keep(kept)
    const json = new MessageJson()
    json.expect(sizeBytes)
    for (const { partition, record } of this.#isForward ? kept : kept.toReversed()) {
      yield sizeOfRecord(record) / 1024
      json.add(partition, record)
    }
    return {
      messages: json.bytes,
      count: json.count,
      partitions: this.#found.map(({ partition, start, from, to, end }) => ({
        partition,
        start,
        from,
        to,
        end,
      })),
    }
  }

  /** Returns the messages in timestamp order, in the direction of the request. */
  #candidates(): Merged {
    const merged = mergeRecords(this.#found, this.#messagesMax, this.#isForward ? 'first' : 'last')
    return this.#isForward ? merged : merged.toReversed()
  }

  /** Drops all messages except these first candidates. */
  #keep(kept: Merged): void {
    const counts = new Map<string, number>()
    for (const { partition } of kept) counts.set(partition, (counts.get(partition) ?? 0) + 1)
    this.#found = this.#found.map((found) =>
      limitedTo(found, counts.get(found.partition) ?? 0, this.#isForward),
    )
  }
}

/** Escape sequences can make a message six times as large. */
function sizeAsJson(record: StoredRecord): number {
  const json = new MessageJson()
  json.add('', record)
  return json.sizeBytes
}

/** Keeps `count` messages. The scanned range, from which the client requests the next page, excludes the others. */
function limitedTo(found: Found, count: number, isForward: boolean): Found {
  const { records } = found
  const droppedCount = records.length - count
  if (droppedCount === 0) return found
  return isForward
    ? { ...found, to: records[count]!.offset, records: records.slice(0, count) }
    : { ...found, from: records[droppedCount - 1]!.offset + 1, records: records.slice(droppedCount) }
}
