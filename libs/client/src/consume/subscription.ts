import { types } from 'node:util'
import type { Capacity } from './fetch/fetch-policy.js'
import type { Batch } from './held/held-deliveries.js'
import type { Message } from './message.js'
import type { OpenConsumers } from './open-consumers.js'
import { checkSubscribeOptions } from './option-checks.js'
import type { SubscribeOptions } from './options.js'
import { checkStart } from './registration/registration.js'

const AHEAD_MAX = 2000
/**
 * The default prefetch of a loop in a group. It is lower than `AHEAD_MAX`, because prefetched messages are unavailable
 * to the other members.
 */
const AHEAD_MAX_GROUP = 200

/** @throws TypeError, RangeError for an invalid option */
export function subscribe(
  consumers: OpenConsumers,
  topic: string,
  options: SubscribeOptions,
): AsyncGenerator<Message, void, undefined> {
  checkSubscribeOptions(topic, options)
  checkStart(options)
  return messagesOf(consumers, topic, options)
}

async function* messagesOf(
  consumers: OpenConsumers,
  topic: string,
  options: SubscribeOptions,
): AsyncGenerator<Message, void, undefined> {
  const capacity = {
    grownMax: 0,
    concurrency: 1,
    batchSize: 1,
    aheadMax: options.aheadMax ?? (options.group === undefined ? AHEAD_MAX : AHEAD_MAX_GROUP),
    prefetch: prefetchOf(options),
    followsUntil: endOfFollowing(options),
  }
  const consumer = await consumers.open({ kind: 'loop', topic, options, capacity, onLost: options.onLost })
  if (consumer === undefined) return
  let batch: Batch | undefined
  try {
    while ((batch = await consumer.take()) !== undefined) {
      yield batch[0]!.message
      consumer.ack(batch[0]!)
      consumer.finish(batch)
    }
  } finally {
    // A loop that is left without `ack()` may have failed, so its message counts as an attempt.
    if (batch !== undefined) {
      consumer.fail(batch[0]!, undefined, 0)
      consumer.finish(batch)
    }
    await consumer.close()
  }
}

function prefetchOf({ prefetch, aheadMax }: SubscribeOptions): Capacity['prefetch'] {
  if (prefetch === false) return 'off'
  return aheadMax === undefined ? 'eager' : 'fixed'
}

function endOfFollowing({ follow }: SubscribeOptions): number {
  if (follow === false) return Number.NEGATIVE_INFINITY
  return types.isDate(follow) ? follow.getTime() : Number.POSITIVE_INFINITY
}
