import type { LeaseClient, MetadataFollower } from '@sluice/broker-client'
import type { DeadBacklog } from '@sluice/contracts'
import { endedWithin, messageOf, type Random, randomId, sharedInterval } from '@sluice/foundation'
import type { Logger } from 'pino'
import type { DeadLetters } from './dead-letters.js'
import { messagesOf } from './leased-message.js'

interface SweepParts {
  readonly metadata: Pick<MetadataFollower, 'state'>
  readonly leaseClient: Pick<LeaseClient, 'awaitDead' | 'findDead' | 'leaseDead'>
  readonly deadLetters: Pick<DeadLetters, 'move'>
  readonly random: Random
  readonly timeoutMs: number
  readonly logger: Logger
}

/** The interval of sweeps while there are backlogs, and the timeout for the brokers' responses. */
const SWEEP_MS = 1000
/** The wait of a long poll for backlogs. */
const WAIT_MS = 9000
/** How many backlogs are moved concurrently. A later sweep finds the others. */
const BACKLOGS_MAX = 32
/** The limits of one lease request. */
const MESSAGES_MAX = 100
const BYTES_MAX = 1024 * 1024
/** Consecutive lease requests per backlog, so that other backlogs are not starved. */
const LEASES_MAX = 100
/** The group's own lease may be too short for the move. If this process dies, another takes over after this time. */
const LEASE_MS = 10_000
/** How long a shutdown waits for the moves in flight. */
const CLOSE_MS = 2000

/**
 * Finds messages that have used up their delivery attempts, and moves them to the dead-letter topic, whether or not a
 * consumer polls. Every read manager does this; the lease on a message keeps the others from moving it too.
 *
 * A long poll at each broker triggers the sweep. The sweep asks all brokers, so that the fastest cannot starve the others.
 */
export class DeadLetterSweep {
  readonly #parts: SweepParts
  readonly #closing = new AbortController()
  /** By partition and consumer. `isStale` means that more messages may be due since the last batch was leased. */
  readonly #moves = new Map<string, { isStale: boolean; done: Promise<void> }>()
  /** The ids of the brokers with a long poll in flight. */
  readonly #polled = new Set<number>()
  #hasSwept = false
  #stopSweeps: (() => void) | undefined

  constructor(parts: SweepParts) {
    this.#parts = parts
  }

  start(): void {
    this.#stopSweeps ??= sharedInterval(SWEEP_MS, () => this.#pollAll())
  }

  /** Starts to move a backlog, and returns immediately. */
  collect(backlog: DeadBacklog): void {
    const key = `${backlog.groupId}/${backlog.consumerId}`
    const running = this.#moves.get(key)
    if (running !== undefined) running.isStale = true
    if (running !== undefined || this.#moves.size >= BACKLOGS_MAX) return
    const move = { isStale: true, done: Promise.resolve() }
    const drain = async (): Promise<void> => {
      for (let i = 0; i < LEASES_MAX && move.isStale && !this.#closing.signal.aborted; i++) {
        move.isStale = false
        if (await this.#moveNext(backlog)) move.isStale = true
      }
    }
    this.#moves.set(key, move)
    move.done = drain()
      .catch((error: unknown) =>
        this.#parts.logger.warn(
          { ...backlog, reason: messageOf(error) },
          'could not lease failed messages to move them to the dead-letter topic',
        ),
      )
      .finally(() => this.#moves.delete(key))
  }

  async close(): Promise<void> {
    this.#closing.abort()
    this.#stopSweeps?.()
    await endedWithin(
      Array.from(this.#moves.values(), ({ done }) => done),
      CLOSE_MS,
    )
  }

  #pollAll(): void {
    const { state } = this.#parts.metadata
    this.#hasSwept = false
    for (const { id } of state.brokers()) if (!this.#polled.has(id)) void this.#poll(id)
  }

  async #poll(brokerId: number): Promise<void> {
    this.#polled.add(brokerId)
    const hasBacklog = await this.#parts.leaseClient.awaitDead(brokerId, WAIT_MS)
    this.#polled.delete(brokerId)
    if (hasBacklog && !this.#hasSwept) await this.#sweep()
  }

  async #sweep(): Promise<void> {
    const { leaseClient, random } = this.#parts
    this.#hasSwept = true
    const backlogs = await leaseClient.findDead({ timeoutMs: SWEEP_MS })
    // A random start keeps backlogs that cannot be moved from starving the others.
    const start = backlogs.length > BACKLOGS_MAX ? random.below(backlogs.length) : 0
    for (const backlog of [...backlogs.slice(start), ...backlogs.slice(0, start)]) this.collect(backlog)
  }

  /** Moves one batch. Returns false if there was nothing to move. */
  async #moveNext({ groupId, consumerId }: DeadBacklog): Promise<boolean> {
    const { metadata, leaseClient, deadLetters, timeoutMs } = this.#parts
    const consumer = metadata.state.consumer(consumerId)
    const partition = metadata.state.partitionByGroup(groupId)
    if (consumer?.leases === undefined || partition === undefined) return false
    const { deliveriesMax, order = 'any', parksDead = false } = consumer.leases
    const requestId = randomId()
    const response = await leaseClient.leaseDead(
      partition.groupId,
      {
        consumerId,
        requestId,
        attempt: 1,
        messagesMax: MESSAGES_MAX,
        bytesMax: BYTES_MAX,
        leaseMs: LEASE_MS,
        deliveriesMax,
        hasOthers: false,
        lookupOnly: false,
        skipDeleted: true,
        order,
        parksDead,
      },
      { timeoutMs },
    )
    await deadLetters.move(consumer, requestId, await messagesOf(partition, response))
    return response.parts.length > 0
  }
}
