import { habitsOfClientBatch } from '@sluice/domain'

export type ProducerLibrary = 'kafkajs' | 'sarama' | 'other'

/** KafkaJS sends the highest version of Produce that it implements: 5 since its release 1.8, and 7 since 1.14. */
const KAFKAJS_PRODUCE_VERSIONS = { min: 5, max: 7 } as const

/**
 * Recognises a producer's library by header fields that brokers ignore, and that no option of the library changes (ADR 76).
 * The handshake cannot tell, because KafkaJS sends ApiVersions only to its seed broker.
 *
 * ```text
 *                              leader epoch   producer epoch and sequence   max timestamp
 *                                             without idempotence
 * KafkaJS, ruby-kafka               0              0,  0                    set
 * Sarama                            0             −1,  0 (at first 0, 0)    −1 until 1.45
 * kafka-python, librdkafka      0 or −1           −1, −1                    set
 * Java, kafka-go                   −1             −1, −1                    set
 * ```
 *
 * The request's version tells ruby-kafka from KafkaJS: it sends version 3, unless it compresses with zstd, which needs 7.
 * KafkaJS before 1.8 sends version 3 too, so a client id that names one of the two decides first, as their default ids do.
 * An idempotent producer of another library can look like KafkaJS. Its sequence numbers then prevent duplicates.
 * @param version the version of the produce request
 * @returns `undefined` if the batch has no header
 */
export function libraryOf(batch: Uint8Array, version: number, clientId: string): ProducerLibrary | undefined {
  const habits = habitsOfClientBatch(batch)
  if (habits === undefined) return undefined
  const { leaderEpoch, omitsMaxTimestamp, producerId, producerEpoch, baseSequence } = habits
  if (leaderEpoch !== 0) return 'other'
  if (omitsMaxTimestamp) return 'sarama'
  if (producerId < 0n && baseSequence !== 0) return 'other'
  if (producerId < 0n && producerEpoch !== 0) return 'sarama'
  const { min, max } = KAFKAJS_PRODUCE_VERSIONS
  if (version > max || clientId.includes('ruby-kafka')) return 'other'
  return version >= min || clientId.includes('kafkajs') ? 'kafkajs' : 'other'
}
