import type { PartitionClient } from '@sluice/broker-client'
import { BrokerError, type StoredRecord } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import { recordsOf } from '../consume/fetched-records.js'

interface Parts {
  readonly partitions: Pick<PartitionClient, 'read'>
  readonly timeoutMs: number
}

/** What a partition has at an offset. */
export type Read =
  | { readonly kind: 'found'; readonly record: StoredRecord }
  /**
   * The message is missing: `deleted` before the log start, `gap` within the log, and `later` at or after the last
   * stable offset.
   */
  | { readonly kind: 'deleted' | 'gap' | 'later' }

const AHEAD = { messagesMax: 1000, bytesMax: 256 * 1024 } as const

/** Reads single messages of one partition, for one request. Nearby ones share a read. */
export class MessageReader {
  readonly #parts: Parts
  readonly #expected: readonly number[]
  #records: readonly StoredRecord[] = []

  /** @param expected the offsets that will be read, in ascending order */
  constructor(parts: Parts, expected: readonly number[] = []) {
    this.#parts = parts
    this.#expected = expected
  }

  async read({ groupId }: PartitionInfo, offset: number): Promise<Read> {
    const known = this.#records.find((record) => record.offset === offset)
    if (known !== undefined) return { kind: 'found', record: known }
    const last = this.#expected.findLast((one) => one < offset + AHEAD.messagesMax) ?? offset
    const limits =
      last > offset ? { ...AHEAD, messagesMax: last + 1 - offset } : { messagesMax: 1, bytesMax: 1 }
    const response = await this.#parts.partitions
      .read(groupId, { offset, ...limits }, this.#parts)
      .catch((error: unknown) => {
        if (error instanceof BrokerError && error.code === 'OFFSET_OUT_OF_RANGE') return undefined
        throw error
      })
    if (response === undefined) return { kind: 'later' }
    if (offset < response.logStart) return { kind: 'deleted' }
    if (offset >= response.end) return { kind: 'later' }
    // After a gap, the response has the next message.
    this.#records = recordsOf(response)
    const [record] = this.#records
    return record?.offset === offset ? { kind: 'found', record } : { kind: 'gap' }
  }
}
