import { isUtf8 } from 'node:buffer'
import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import type { ResponseOf } from '@sluice/contracts'
import { BrokerError, type TopicName } from '@sluice/domain'
import { asBuffer, type Clock } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { recordsOf } from '../consume/fetched-records.js'
import type { ConsumerDirectory } from '../consumer-directory.js'
import { GroupNotFound } from '../group-not-found.js'

type Backlogs = Pick<ResponseOf<'listKeys'>, 'keys' | 'uncounted'>
type KeyField = Pick<Backlogs['keys'][number], 'key' | 'key_base64'>

interface KeyBacklogParts {
  readonly metadata: Pick<MetadataFollower, 'state'>
  readonly directory: ConsumerDirectory
  readonly partitions: Pick<PartitionClient, 'keyBacklogs' | 'read'>
  readonly clock: Clock
  readonly timeoutMs: number
}

/** The list ends early once its keys have this many characters. */
const KEYS_LENGTH_MAX = 1024 * 1024

/** Finds a group's keys with the most waiting messages. Partitions know only hashes, so each key is read from a message. */
export class KeyBacklogs {
  readonly #parts: KeyBacklogParts

  constructor(parts: KeyBacklogParts) {
    this.#parts = parts
  }

  /** @throws BrokerError TOPIC_NOT_FOUND, GROUP_NOT_FOUND; INVALID_REQUEST if the group's order ignores keys */
  async largest(topic: TopicName, group: string, countMax: number, signal: AbortSignal): Promise<Backlogs> {
    const { directory, partitions, clock, timeoutMs } = this.#parts
    const deadline = clock.monotonic() + timeoutMs
    await directory.topic(topic)
    const all = await directory.freshPartitions(topic)
    const request = { consumerId: this.#consumerIdOf(topic, group), countMax }
    const reports = await Promise.all(
      all.map(({ groupId }) => partitions.keyBacklogs(groupId, request, { timeoutMs, signal })),
    )
    const largest = reports
      .flatMap((report, i) => report.keys.map((counts) => ({ ...counts, partition: all[i]! })))
      .sort((a, b) => b.waiting - a.waiting || b.active - a.active)
      .slice(0, countMax)
    const keys = []
    let length = 0
    for (const { partition, offset, waiting, active } of largest) {
      signal.throwIfAborted()
      const field = await this.#keyAt(partition, offset, Math.max(deadline - clock.monotonic(), 1))
      if (field === undefined) continue
      keys.push({ ...field, partition: partition.name, waiting, active })
      length += (field.key ?? field.key_base64 ?? '').length
      if (length >= KEYS_LENGTH_MAX) break
    }
    return { keys, uncounted: reports.reduce((sum, { uncounted }) => sum + uncounted, 0) }
  }

  #consumerIdOf(topic: TopicName, group: string): number {
    const consumer = this.#parts.metadata.state.consumerOfGroup(topic, group)
    if (consumer === undefined) throw new GroupNotFound(group, topic)
    const order = consumer.leases?.order
    if (order === 'fair' || order === 'key') return consumer.id
    const message = `Group ${group} of topic ${topic} does not track keys. That needs "order": "fair" or "key".`
    throw new BrokerError('INVALID_REQUEST', message, { field: 'group' })
  }

  /** Reads the key of the message at an offset. Returns `undefined` if the message has been deleted. */
  async #keyAt({ groupId }: PartitionInfo, offset: number, timeoutMs: number): Promise<KeyField | undefined> {
    try {
      const request = { offset, messagesMax: 1, bytesMax: 1 }
      const [record] = recordsOf(await this.#parts.partitions.read(groupId, request, { timeoutMs }))
      if (record?.offset !== offset) return undefined
      if (record.key === null) return { key: null }
      const key = asBuffer(record.key)
      return isUtf8(key) ? { key: key.toString() } : { key_base64: key.toString('base64') }
    } catch (error) {
      if (error instanceof BrokerError && error.code === 'OFFSET_OUT_OF_RANGE') return undefined
      throw error
    }
  }
}
