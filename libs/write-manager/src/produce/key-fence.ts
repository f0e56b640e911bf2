import type { MetadataFollower } from '@sluice/broker-client'
import type { MessageInput, ProduceRequest } from '@sluice/contracts'
import { withOutcome } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import { METADATA_TIMEOUT_MS } from './metadata-timeout.js'

type Metadata = Pick<MetadataFollower, 'state' | 'propose'>

/**
 * A topic that was given no partition count can still get one. Before the first message is placed by that count, the fence
 * makes it final in the metadata, so that no key moves (ADR 92).
 */
export class KeyFence {
  readonly #metadata: Metadata
  readonly #clock: Clock
  /** The commands in flight, by topic name. */
  readonly #fixing = new Map<string, Promise<unknown>>()

  constructor(metadata: Metadata, clock: Clock) {
    this.#metadata = metadata
    this.#clock = clock
  }

  /** A request without keys also waits for a command in flight, so that it does not overtake the request that sent it. */
  holds(request: ProduceRequest): boolean {
    return this.#fixing.has(request.topic) || this.#needsFixing(request)
  }

  /** @throws BrokerError if the request needs the command, and it fails */
  async pass(request: ProduceRequest, isRetry: boolean): Promise<void> {
    do {
      try {
        await this.#fix(request.topic)
      } catch (error) {
        if (this.#needsFixing(request)) throw withOutcome(error, isRetry ? 'unknown' : 'no')
      }
      // The topic may have been deleted and created again.
    } while (this.#needsFixing(request))
  }

  #needsFixing({ topic: name, source, messages }: ProduceRequest): boolean {
    const topic = this.#metadata.state.topic(name)
    if (topic?.canRehash !== true || (source === undefined && !messages.some(isHashed))) return false
    // A request for a partition that does not exist is rejected, and must change nothing.
    return messages.every(({ partition = 1 }) => partition <= topic.partitions.length)
  }

  #fix(topic: string): Promise<unknown> {
    return this.#fixing.getOrInsertComputed(topic, () =>
      this.#metadata
        .propose(
          { kind: 'fix-key-partitions', at: this.#clock.now(), topic },
          { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
        )
        .finally(() => this.#fixing.delete(topic)),
    )
  }
}

/** A message that names its partition counts, because the others of its request are then hashed by the request's id. */
function isHashed({ key, dedupKey, partition }: MessageInput): boolean {
  return (key ?? dedupKey ?? partition) !== undefined
}
