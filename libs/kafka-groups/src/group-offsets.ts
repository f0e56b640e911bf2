import { ErrorCode } from '@sluice/kafka-protocol'
import type { ClassicGroup } from './classic-group.js'
import type { GroupCapacity } from './group-capacity.js'
import {
  type CommittedOffset,
  type GroupRecord,
  isCommitted,
  NO_OFFSET,
  type PartitionKey,
} from './group-record.js'
import type { MemberClaim } from './group-requests.js'
import { ANONYMOUS, type GroupShares } from './group-shares.js'
import type { GroupTransactions } from './group-transactions.js'
import { deletionRecords, offsetRecords, type StoredGroups } from './stored-groups.js'
import type { TableEnvironment } from './table-environment.js'

interface Parts extends TableEnvironment {
  readonly stored: Omit<StoredGroups, 'apply'>
  readonly capacity: GroupCapacity
  readonly shares: GroupShares
  readonly transactions: GroupTransactions
  readonly groups: ReadonlyMap<string, Pick<ClassicGroup, 'isEmpty' | 'isStable' | 'topics'>>
  readonly write: (record: GroupRecord) => void
  readonly isValidName: (group: string) => boolean
  readonly checkCommit: (group: string, claim: MemberClaim, offsets: readonly CommittedOffset[]) => number
  readonly checkEmpty: (group: string) => number
  /** Creates, measures or drops a group after its offsets have changed, and restarts its idle time. */
  readonly track: (group: string) => void
  /** Like `track`, but an idle group keeps its idle time. */
  readonly trackDeletion: (group: string) => void
}

const PLACEHOLDER = {
  partition: 0,
  offset: NO_OFFSET,
  leaderEpoch: -1,
  metadata: '',
  isPlaceholder: true,
} as const

/** Commits, deletes and expires the offsets of the groups in a `GroupTable`. */
export class GroupOffsets {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** Commits offsets unless the client is fenced, and returns an error code for each. */
  commit(
    name: string,
    claim: MemberClaim,
    offsets: readonly CommittedOffset[],
    principal = ANONYMOUS,
  ): number[] {
    const { stored, limits, capacity, shares, transactions, groups, isValidName, checkCommit } = this.#parts
    const errorCode = isValidName(name) ? checkCommit(name, claim, offsets) : ErrorCode.INVALID_GROUP_ID
    if (errorCode !== ErrorCode.NONE) return offsets.map(() => errorCode)
    const isStandalone = stored.hasOffsets(name) && groups.get(name)?.isEmpty !== false
    const isValid = ({ metadata }: CommittedOffset): boolean =>
      metadata.length <= limits.offsetMetadataLengthMax
    const hasRoom = capacity.makeRoomForOffsets(name, offsets.filter(isValid), principal)
    const errorCodes = offsets.map((offset) => {
      if (!isValid(offset)) return ErrorCode.OFFSET_METADATA_TOO_LARGE
      return hasRoom || capacity.growthBytes(name, offset) <= 0
        ? ErrorCode.NONE
        : ErrorCode.INVALID_COMMIT_OFFSET_SIZE
    })
    const accepted = offsets.filter((_, i) => errorCodes[i] === ErrorCode.NONE)
    if (accepted.length > 0) shares.addOwner(name, principal.id, accepted[0]!.topic)
    this.store(name, accepted, isStandalone)
    transactions.supersede(name, accepted)
    return errorCodes
  }

  /** Sets offsets of an empty group: all of them, or none. */
  move(name: string, offsets: readonly CommittedOffset[]): number {
    const { capacity, transactions, checkEmpty } = this.#parts
    const errorCode = checkEmpty(name)
    if (errorCode !== ErrorCode.NONE) return errorCode
    if (!capacity.makeRoomForOffsets(name, offsets)) return ErrorCode.INVALID_COMMIT_OFFSET_SIZE
    this.store(name, offsets)
    transactions.supersede(name, offsets)
    return ErrorCode.NONE
  }

  /** Gives an existing group its starting offsets, even without room. A partition with a committed offset keeps it. */
  seed(name: string, offsets: readonly CommittedOffset[]): void {
    const { stored, groups } = this.#parts
    const missing = offsets.filter((offset) => !isCommitted(stored.offset(name, offset)))
    if (groups.has(name)) this.store(name, missing, stored.isStandalone(name))
  }

  /** Deletes the offsets of topics that no member subscribes to. Returns an error code for the group, and one for each. */
  delete(
    name: string,
    keys: readonly (PartitionKey & { readonly topic: string })[],
  ): { readonly errorCode: number; readonly errorCodes: readonly number[] } {
    const { stored, transactions, groups } = this.#parts
    const topics = groups.get(name)?.topics
    if (topics === undefined) return { errorCode: ErrorCode.GROUP_ID_NOT_FOUND, errorCodes: [] }
    if (topics.has(null)) return { errorCode: ErrorCode.NON_EMPTY_GROUP, errorCodes: [] }
    const unsubscribed = keys.filter((key) => !topics.has(key.topic))
    const deleted = unsubscribed.filter((key) => stored.offset(name, key) !== undefined)
    this.#delete(name, deleted)
    transactions.supersede(name, unsubscribed)
    return {
      errorCode: ErrorCode.NONE,
      errorCodes: keys.map(({ topic }) =>
        topics.has(topic) ? ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC : ErrorCode.NONE,
      ),
    }
  }

  /** Deletes every group's offsets for topics that have been deleted. */
  dropTopics(isDeleted: (topicId: string) => boolean): void {
    const { stored, transactions } = this.#parts
    transactions.dropTopics(isDeleted)
    for (const [topicId, readers] of stored.readers)
      if (isDeleted(topicId))
        for (const name of readers.names()) {
          const { partitions } = stored.topics(name).find((topic) => topic.topicId === topicId)!
          this.#delete(name, [...partitions.values()])
        }
  }

  /** Returns a placeholder for each work queue among `topics` in which a group has stored nothing. */
  missingPlaceholders(name: string, topics: Iterable<string | null>): CommittedOffset[] {
    const { stored, queueIdOf } = this.#parts
    const storedIds = new Set(stored.topics(name).map(({ topicId }) => topicId))
    return [...topics].flatMap((topic) => {
      if (topic === null) return []
      const topicId = queueIdOf(topic)
      return topicId === undefined || storedIds.has(topicId) ? [] : { topicId, topic, ...PLACEHOLDER }
    })
  }

  /** Stores the missing placeholders of a group's subscriptions. */
  holdQueues(name: string): void {
    this.store(name, this.missingPlaceholders(name, this.#parts.groups.get(name)?.topics ?? []))
  }

  /** Cancels the expiry of the topics that a group subscribes to again. */
  cancelExpiry(name: string, subscribed: ReadonlySet<string | null>): void {
    const offsets = this.#parts.stored
      .topics(name)
      .filter(({ topic }) => subscribed.has(topic) || subscribed.has(null))
      .flatMap(({ partitions }) => [...partitions.values()])
      .filter(({ unsubscribedAt }) => unsubscribedAt !== undefined)
      .map((offset) => ({ ...offset, unsubscribedAt: undefined }))
    this.store(name, offsets)
  }

  /** Starts or completes the expiry of each topic that the members of a group no longer subscribe to. */
  expireUnsubscribed(name: string, { isStable, topics }: Pick<ClassicGroup, 'isStable' | 'topics'>): void {
    const { stored, limits, date, expiryDate, onRemoved } = this.#parts
    if (limits.offsetsRetentionMs === Infinity || !isStable || topics.has(null)) return
    const now = expiryDate(limits.offsetsRetentionMs)
    if (now === undefined) return
    const at = date()
    for (const { topic, partitions } of stored.topics(name)) {
      if (topics.has(topic)) continue
      const offsets = [...partitions.values()]
      if (offsets.every(({ unsubscribedAt = at }) => now - unsubscribedAt >= limits.offsetsRetentionMs)) {
        this.#delete(name, offsets)
        onRemoved('expired', [`${name} in ${topic}`])
      } else {
        const marked = offsets.flatMap((offset) =>
          offset.unsubscribedAt === undefined ? { ...offset, unsubscribedAt: at } : [],
        )
        this.store(name, marked)
      }
    }
  }

  /** Stores offsets without any check. */
  store(name: string, offsets: readonly CommittedOffset[], isStandalone = false): void {
    if (offsets.length === 0) return
    offsetRecords(name, offsets, isStandalone).forEach(this.#parts.write)
    this.#parts.track(name)
  }

  #delete(name: string, keys: readonly PartitionKey[]): void {
    deletionRecords(name, keys).forEach(this.#parts.write)
    this.#parts.trackDeletion(name)
  }
}
