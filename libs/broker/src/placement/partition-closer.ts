import type { BrokerStats } from '@sluice/contracts'
import { hadFeature, hasDeadLetterName } from '@sluice/domain'
import { type Clock, messageOf, Task, type WorkKind } from '@sluice/foundation'
import { isClosing, type MetadataCommand, type MetadataState, type PartitionInfo } from '@sluice/metadata'
import type { Logger } from 'pino'
import { confirmAll } from '../delivery/groups/consumer-state.js'
import type { PartitionReplica } from '../replica/partition-replica.js'

/** The share applies to the checks of each partition, which visit every consumer of its topic. */
const CLOSING: WorkKind = { name: 'closing partitions', percent: 1, pauseMsMax: 10_000 }

interface CloserParts {
  readonly state: () => MetadataState
  /** Brings this broker's metadata up to date. @throws BrokerError */
  readonly refresh: () => Promise<void>
  /** Returns the offsets of a partition's messages that have a dead letter. @throws BrokerError if some may be missing */
  readonly failedOffsets: (partition: PartitionInfo) => Promise<readonly number[]>
  readonly replica: (groupId: number) => PartitionReplica | undefined
  readonly propose: (command: MetadataCommand) => Promise<void>
  readonly clock: Clock
  /** Delay before an empty partition is removed, so that clients can retry after a lost response. */
  readonly graceMs: number
  readonly logger: Logger
}

/** How far a topic's consumers have read a closed partition. */
interface ClosingReaders {
  readonly count: number
  readonly newestId: number
  /** True if there are consumers, and all have read everything. Dead ones count too, because they may return. */
  readonly haveRead: boolean
  /** The number of dead consumers with unread messages, and the id of the oldest. */
  readonly dead: { readonly count: number; readonly consumerId: number } | undefined
}

/**
 * Removes the partitions that a topic is giving up, in three steps. The partition's leader commits a Raft entry that
 * closes it, so that a manager with stale metadata cannot add messages. The leader then waits until retention has
 * emptied it, and finally removes the partition from the metadata.
 *
 * At feature level 11, it waits only until no consumer has unread messages or dead letters. Remove that, with the
 * problem `shrink_blocked`, in the release after 0.11.0.
 */
export class PartitionCloser {
  readonly #parts: CloserParts
  /** When each closing partition was first found fully consumed, by Raft group id. */
  readonly #readSince = new Map<number, number>()
  readonly #checks = new WeakMap<
    PartitionReplica,
    { readonly dueMs: number; readonly dead: ClosingReaders['dead'] }
  >()
  #blocks: NonNullable<BrokerStats['shrinkBlocks']> = []

  constructor(parts: CloserParts) {
    this.#parts = parts
  }

  /** The partitions whose removal was waiting for dead consumers in the last round. */
  get blocks(): NonNullable<BrokerStats['shrinkBlocks']> {
    return this.#blocks
  }

  async round(): Promise<void> {
    const { state, replica, logger } = this.#parts
    const blocks = []
    for (const topic of state().closingTopics())
      for (const { groupId, number, name } of topic.partitions) {
        const led = isClosing(topic, number) ? replica(groupId) : undefined
        if (led?.isLeading !== true) {
          this.#readSince.delete(groupId)
          continue
        }
        try {
          await this.#step(led)
        } catch (error) {
          logger.debug({ partition: name, reason: messageOf(error) }, 'could not close a partition yet')
        }
        const dead = this.#checks.get(led)?.dead
        if (dead !== undefined) blocks.push({ groupId, ...dead })
      }
    this.#blocks = blocks
  }

  async #step(led: PartitionReplica): Promise<void> {
    await led.leader().closePermanently()
    const { groupId } = led.info
    const { propose, clock, graceMs } = this.#parts
    if (clock.monotonic() < (this.#checks.get(led)?.dueMs ?? -Infinity)) return
    const task = new Task(CLOSING, { clock })
    if (task.isDue(this.#parts.state().consumersOf(led.info.topic).size)) await task.yield()
    const isExpired = led.logStart === led.nextOffset
    const state = this.#parts.state()
    if (!isExpired && hadFeature(state.settings.featureLevel, 'keptClosedPartitions')) {
      this.#checks.delete(led)
      this.#readSince.delete(groupId)
      return
    }
    const readers = closingReaders(state, led)
    const nowMs = clock.monotonic()
    this.#checks.set(led, { dueMs: nowMs + task.pauseMs, dead: isExpired ? undefined : readers.dead })
    if (!isExpired && (!readers.haveRead || mustBeEmpty(state, led.info.topic))) {
      this.#readSince.delete(groupId)
      return
    }
    const since = this.#readSince.get(groupId) ?? nowMs
    this.#readSince.set(groupId, since)
    if (nowMs - since < graceMs) return
    this.#readSince.delete(groupId)
    const seekCount = state.topic(led.info.topic)?.closingSeekCount
    if (!isExpired && (await this.#isNeeded(led))) return
    await propose({
      kind: 'remove-partition',
      at: clock.now(),
      groupId,
      reason: isExpired ? 'it holds no messages' : `${readers.count} consumers have read it`,
      // These guard against a consumer that registers or seeks after the check.
      ...(isExpired ? {} : { newestConsumer: readers.newestId }),
      ...(seekCount !== undefined && { seekCount }),
    })
  }

  /** The cursors have also passed the failed jobs, which a redrive needs. */
  async #isNeeded(led: PartitionReplica): Promise<boolean> {
    const { state, refresh, failedOffsets } = this.#parts
    const leader = led.leader()
    await refresh()
    if (mustBeEmpty(state(), led.info.topic)) return true
    if ((await failedOffsets(led.info)).some((offset) => offset >= led.logStart)) return true
    // A redrive reopens a job before it removes the dead letter.
    await confirmAll(leader)
    return !closingReaders(state(), led).haveRead
  }
}

/** A work queue's own retention decides what is finished, and reading a dead letter does not resolve it. */
function mustBeEmpty(state: MetadataState, topic: PartitionInfo['topic']): boolean {
  return (
    state.topic(topic)?.settings.retentionAckedMs !== undefined ||
    hasDeadLetterName(topic) ||
    state.isDeadLetterTopic(topic) ||
    state.topics().some(({ formerDeadLetterTopics = [] }) => formerDeadLetterTopics.includes(topic))
  )
}

function closingReaders(state: MetadataState, led: PartitionReplica): ClosingReaders {
  const ids = state.consumersOf(led.info.topic)
  const alive = state.aliveIds('consumer')
  let newestId = 0
  let haveRead = ids.size > 0
  let dead: { count: number; consumerId: number } | undefined
  for (const id of ids) {
    newestId = Math.max(newestId, id)
    if (led.consumers.unread(id).from >= led.nextOffset && !led.consumers.hasPending(id)) continue
    haveRead = false
    if (alive.has(id)) continue
    dead ??= { count: 0, consumerId: id }
    dead.count++
  }
  return { count: ids.size, newestId, haveRead, dead }
}
