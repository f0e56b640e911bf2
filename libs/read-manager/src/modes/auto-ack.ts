import { BrokerError } from '@sluice/domain'
import type { Pass } from '../consume/pass.js'
import { CursorSource } from './cursor-source.js'
import type { Delivery, Mode, ModeParts } from './mode.js'

/**
 * Serves a consumer with `ack: auto`, whose offset advances with each delivery. These steps keep the messages in order,
 * whichever read managers the consumer's requests reach:
 *
 * 1. Wait for the messages that earlier requests are requeuing, because they come before all others.
 * 2. For a retry, look up the messages that the earlier attempt received.
 * 3. If there were none, or the request is new, fetch new messages.
 * 4. Requeue messages that partitions delivered, or may have delivered, but that are not in the response.
 * 5. Wait for those requeues too, before the consumer receives the response and requests more.
 *
 * An attempt fails if a partition knows one with a higher number. Normally its client is gone. Otherwise the numbers
 * are out of order, and a response would make the client skip what that partition delivered to the other attempt.
 */
export const autoAck: Mode = async (parts, pass) => {
  const source = new CursorSource(parts, pass)
  // A slow partition must not use up the timeout of the other partitions' pending deliveries.
  const release = parts.confirmations.hold(() => (source.hasPending ? pass.receipt() : undefined))
  try {
    return await deliver(parts, pass, source)
  } finally {
    release()
  }
}

async function deliver(parts: ModeParts, pass: Pass, source: CursorSource): Promise<Delivery> {
  const { requeues, limits, clock } = parts
  const { consumer, isRetry, startedMs } = pass.request
  const supersededIn = new Set<number>()
  try {
    if (requeues.hasAny(consumer.id)) await requeues.settled(consumer.id, limits.partitionTimeoutMs)
    if (isRetry) await source.lookUp()
    if (pass.messages.count === 0) await pass.visitAll((partitions) => pass.takeSerially(partitions, source))
  } finally {
    for (const requeue of source.undelivered)
      requeues.add(requeue, () => supersededIn.add(requeue.raftGroupId))
  }
  const { undelivered, watch, hasPending: isPending } = source
  const receipt = pass.receipt()
  if (undelivered.length === 0) return { receipt, isPending, watch }
  if (receipt === undefined) {
    // A paused consumer's response is empty even if a lookup has failed.
    if (consumer.isPaused === true) await requeues.settled(consumer.id, limits.partitionTimeoutMs)
    if (supersededIn.size > 0) throw unknownDelivery()
    return { watch }
  }
  const leftMs = startedMs + limits.timeoutMs - clock.monotonic()
  await requeues.settled(consumer.id, Math.max(leftMs, limits.partitionTimeoutMs))
  if (
    supersededIn.size === 0 &&
    !undelivered.some(({ raftGroupId }) => requeues.isPending(consumer.id, raftGroupId))
  )
    return { receipt, isPending, watch }
  requeues.addDelivery(receipt)
  await requeues.settled(consumer.id, limits.partitionTimeoutMs)
  throw unknownDelivery()
}

function unknownDelivery(): BrokerError {
  return new BrokerError('NO_QUORUM', 'Cannot tell what the previous attempt received. Retry the request.', {
    component: 'broker',
    outcome: 'no',
  })
}
