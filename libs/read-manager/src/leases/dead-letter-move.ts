import { DEAD_LETTER_HEADERS, LEASE_EXPIRED_ERROR } from '@sluice/domain'
import { type ConsumerInfo, openPartitions, type TopicInfo } from '@sluice/metadata'
import { messageHeaders, originHeader } from './dead-letter-headers.js'
import type { LeasedMessage } from './leased-message.js'
import type { Move } from './message-mover.js'

/** Builds a failed message's dead letter, and chooses its partition. */
export function deadLetterMove(
  consumer: ConsumerInfo,
  { partition, part, record }: LeasedMessage,
  topic: TopicInfo,
): Move {
  const { deliveriesMax } = consumer.leases!
  // Deliveries beyond the limit were leases for this move, and do not count as attempts.
  const attemptTimes = part.deliveredAt.slice(0, deliveriesMax - part.deliveries)
  const { attempts, stack } = part.death ?? { attempts: deliveriesMax, stack: '' }
  const times = attemptTimes.map((ms) => new Date(ms).toISOString()).join()
  const isUntried = part.hasExpired === true && attempts === 0
  const movedAt = new Date(part.deliveredAt.at(-1) ?? 0).toISOString()
  const about = {
    [DEAD_LETTER_HEADERS.topic]: partition.topic,
    [DEAD_LETTER_HEADERS.partition]: partition.name,
    [DEAD_LETTER_HEADERS.offset]: String(record.offset),
    [DEAD_LETTER_HEADERS.consumer]: String(consumer.id),
    ...(consumer.groupName === undefined ? {} : { [DEAD_LETTER_HEADERS.group]: consumer.groupName }),
    [DEAD_LETTER_HEADERS.deliveries]: String(attempts),
    [DEAD_LETTER_HEADERS.deliveredAt]: isUntried ? '' : times,
    ...(part.hasExpired === true && { [DEAD_LETTER_HEADERS.expiredAt]: isUntried ? times : movedAt }),
    [DEAD_LETTER_HEADERS.error]: part.error === '' ? LEASE_EXPIRED_ERROR : part.error,
    ...(part.lastError !== undefined && { [DEAD_LETTER_HEADERS.lastError]: part.lastError }),
    ...(stack === '' ? {} : { [DEAD_LETTER_HEADERS.stack]: stack }),
  }
  const headers = [
    ...messageHeaders(record),
    ...Object.entries(about).map(([key, value]) => ({ key, value: Buffer.from(value) })),
    originHeader(partition.name),
  ]
  const open = openPartitions(topic)
  return {
    source: { raftGroupId: partition.groupId, offset: record.offset },
    // A redriven message can fail again. The time of its last attempt distinguishes that move from a retry of this one.
    mover: `${consumer.id}/${attemptTimes.at(-1) ?? 0}`,
    target: open[(partition.number - 1) % open.length]!.groupId,
    record: { timestamp: record.timestamp, key: record.key, value: record.value, headers },
  }
}
