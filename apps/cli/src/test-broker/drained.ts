import { delay, messageOf } from '@sluice/foundation'
import type { DrainedRequest } from './messages.js'
import { TestBrokerError } from './test-broker-error.js'

const POLL_MS = 10

interface Client {
  request(method: 'GET', path: string): Promise<Readonly<Record<string, unknown>>>
}

interface GroupTopic {
  readonly topic: string
  readonly lag: number
  readonly paused: boolean
  readonly partitions: readonly { readonly partition: string; readonly end: number; readonly lag: number }[]
}

/**
 * Waits until the consumer group has no lag in the topic. The lag is read partition by partition, and a handler may
 * publish to a partition that has already been read, so two consecutive readings must show no lag and the same end
 * offsets.
 *
 * @throws TestBrokerError NOT_DRAINED at the timeout, with the remaining lag in its message
 */
export async function awaitDrained(
  sluice: Client,
  { topic, group, timeoutMs }: DrainedRequest,
): Promise<void> {
  const deadline = performance.now() + timeoutMs
  let drainedAt: string | undefined
  for (;;) {
    const position = await readPosition(sluice, topic, group).catch(messageOf)
    const ends =
      typeof position !== 'string' && position.lag === 0
        ? position.partitions.map(({ end }) => end).join()
        : undefined
    if (ends !== undefined && ends === drainedAt) return
    const isFirstSight = ends !== undefined && drainedAt === undefined
    drainedAt = ends
    if (isFirstSight) continue
    if (performance.now() >= deadline)
      throw new TestBrokerError(
        'NOT_DRAINED',
        `Group "${group}" did not drain topic "${topic}" within ${timeoutMs} ms: ${describe(position)}.`,
      )
    await delay(POLL_MS)
  }
}

/** @throws Error when the group does not consume the topic, or its lag cannot be read */
async function readPosition(sluice: Client, topic: string, group: string): Promise<GroupTopic> {
  const response = await sluice
    .request('GET', `/groups/${encodeURIComponent(group)}`)
    .catch((error: unknown) => {
      const isMissing = (error as { readonly code?: unknown }).code === 'GROUP_NOT_FOUND'
      throw isMissing ? new Error('no worker has joined a group of that name') : error
    })
  const topics = response['topics'] as readonly GroupTopic[]
  const found = topics.find((one) => one.topic === topic)
  if (found === undefined)
    throw new Error(`the group consumes only ${topics.map((one) => one.topic).join(', ')}`)
  return found
}

function describe(position: GroupTopic | string): string {
  if (typeof position === 'string') return position
  if (position.lag === 0) return 'messages are still being published'
  const lagging = position.partitions
    .filter(({ lag }) => lag > 0)
    .map(({ partition, lag }) => `${lag} in ${partition}`)
  return `its lag is ${position.lag} (${lagging.join(', ')})${position.paused ? ', and it is paused' : '. A message counts until it is acknowledged, also while its handler runs or it waits for a retry'}`
}
