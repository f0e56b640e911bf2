import type { PartitionClient } from '@sluice/broker-client'
import type { MembersAnswer } from '@sluice/contracts'
import { type Clock, delay } from '@sluice/foundation'
import type { ConsumerInfo, PartitionInfo } from '@sluice/metadata'
import { type ConsumerDirectory, hasNoMembers } from '../consumer-directory.js'

/** How long a member reads the same partitions before the cluster is asked again, milliseconds. */
const FRESH_MS = 1000
/** Members remembered; one that is forgotten is asked for anew. */
const MEMBERS_MAX = 50_000

interface Share {
  readonly numbers: ReadonlySet<number>
  /** Monotonic, milliseconds. */
  readonly askedAt: number
}

/** Which partitions the members of groups read that read each partition in order. */
export class MemberPartitions {
  readonly #directory: Pick<ConsumerDirectory, 'partitions'>
  readonly #partitions: Pick<PartitionClient, 'showMember' | 'members'>
  readonly #clock: Clock
  readonly #timeoutMs: number
  readonly #shares = new Map<string, Share>()
  readonly #asking = new Map<string, Promise<Share>>()

  constructor(parts: {
    readonly directory: Pick<ConsumerDirectory, 'partitions'>
    readonly partitions: Pick<PartitionClient, 'showMember' | 'members'>
    readonly clock: Clock
    /** For one question. */
    readonly timeoutMs: number
  }) {
    this.#directory = parts.directory
    this.#partitions = parts.partitions
    this.#clock = parts.clock
    this.#timeoutMs = parts.timeoutMs
  }

  /**
   * Shows that the member is there.
   * @returns whether it reads a partition
   * @throws BrokerError INVALID_REQUEST when the consumer is not one whose partitions have one reader at a time
   */
  async readBy(consumer: ConsumerInfo, member: string): Promise<(partition: PartitionInfo) => boolean> {
    if (consumer.leases?.order !== 'partition') throw hasNoMembers(consumer)
    const { numbers } = await this.#share(consumer, member)
    return ({ number }) => numbers.has(number)
  }

  /** As `readBy`, as far as it is known without asking. */
  lastReadBy(consumer: ConsumerInfo, member: string): (partition: PartitionInfo) => boolean {
    const numbers = this.#shares.get(keyOf(consumer, member))?.numbers
    return ({ number }) => numbers?.has(number) === true
  }

  /** Calls `wake` when the member is to read other partitions than now; the result ends the watching. */
  watch(consumer: ConsumerInfo, member: string, wake: () => void): () => void {
    const stop = new AbortController()
    const before = this.#shares.get(keyOf(consumer, member))?.numbers
    const follow = async (): Promise<void> => {
      for (;;) {
        await delay(FRESH_MS, stop.signal)
        // A question that fails is asked again: meanwhile the member reads what it did.
        const now = await this.#share(consumer, member).catch(() => undefined)
        if (now === undefined || isSame(now.numbers, before)) continue
        wake()
        return
      }
    }
    follow().catch(() => undefined)
    return () => stop.abort()
  }

  /** Gives its partitions to others at once. */
  async leave(consumer: ConsumerInfo, member: string): Promise<void> {
    this.#shares.delete(keyOf(consumer, member))
    await this.#ask(consumer, member, { had: [], silenceMs: 0 })
  }

  /** Who reads what, and why that changed lately. */
  view(consumer: ConsumerInfo): Promise<MembersAnswer> {
    const [first] = this.#directory.partitions(consumer.topic)
    const timeoutMs = this.#timeoutMs
    return this.#partitions.members(first!.groupId, consumer.id, { timeoutMs })
  }

  async #share(consumer: ConsumerInfo, member: string): Promise<Share> {
    const key = keyOf(consumer, member)
    const known = this.#shares.get(key)
    if (known !== undefined && this.#clock.monotonic() - known.askedAt < FRESH_MS) return known
    const asking = this.#asking.get(key) ?? this.#renew(key, consumer, member)
    // What the member read before goes on being its own while the cluster cannot say.
    return known === undefined ? asking : asking.catch(() => known)
  }

  #renew(key: string, consumer: ConsumerInfo, member: string): Promise<Share> {
    const had = [...(this.#shares.get(key)?.numbers ?? [])]
    const askedAt = this.#clock.monotonic()
    const asking = this.#ask(consumer, member, { had, silenceMs: consumer.leases!.leaseMs })
      .then((numbers) => {
        const share = { numbers: new Set(numbers), askedAt }
        this.#shares.delete(key)
        this.#shares.set(key, share)
        if (this.#shares.size > MEMBERS_MAX) this.#shares.delete(this.#shares.keys().next().value!)
        return share
      })
      .finally(() => this.#asking.delete(key))
    this.#asking.set(key, asking)
    return asking
  }

  #ask(
    { id, topic }: ConsumerInfo,
    member: string,
    sign: { readonly had: readonly number[]; readonly silenceMs: number },
  ): Promise<readonly number[]> {
    // One broker knows all members of the group: the leader of the first partition.
    const [first] = this.#directory.partitions(topic)
    const call = { consumerId: id, member, ...sign }
    return this.#partitions.showMember(first!.groupId, call, { timeoutMs: this.#timeoutMs })
  }
}

function keyOf({ id }: ConsumerInfo, member: string): string {
  return `${id}/${member}`
}

function isSame(a: ReadonlySet<number>, b: ReadonlySet<number> | undefined): boolean {
  return a.size === b?.size && [...a].every((number) => b.has(number))
}
