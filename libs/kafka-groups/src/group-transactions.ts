import { ErrorCode } from '@sluice/kafka-protocol'
import type { GroupCapacity } from './group-capacity.js'
import type { GroupLimits } from './group-limits.js'
import {
  type CommittedOffset,
  type GroupRecord,
  offsetBytes,
  type ParticipationRecord,
  type PartitionKey,
  type PendingOffset,
} from './group-record.js'
import type { MemberClaim } from './group-requests.js'
import { ANONYMOUS, type GroupShares, type Principal } from './group-shares.js'
import { inChunks, pendingRecords, type StoredGroups } from './stored-groups.js'
import { keyOf, type Participation } from './stored-pending.js'

interface Ref {
  readonly producerId: bigint
  readonly epoch: number
  readonly number: number
}

type Start = Ref & NonNullable<ParticipationRecord['open']>

interface Commit {
  readonly producer: Pick<Start, 'transactionalId' | 'producerId' | 'epoch'>
  readonly claim: MemberClaim
  readonly offsets: readonly CommittedOffset[]
  readonly principal?: Principal
}

interface Parts {
  readonly limits: GroupLimits
  readonly stored: Pick<StoredGroups, 'pending' | 'offset'>
  readonly capacity: GroupCapacity
  readonly shares: GroupShares
  readonly write: (record: GroupRecord) => void
  readonly isValidName: (group: string) => boolean
  readonly checkCommit: (group: string, claim: MemberClaim, offsets: readonly CommittedOffset[]) => number
  readonly writeOffsets: (group: string, offsets: readonly CommittedOffset[]) => void
  /** Creates, measures or drops a group after its pending offsets have changed. */
  readonly track: (group: string) => void
}

/**
 * The groups of a `GroupTable` as participants in transactions. As in Kafka, the offset that was sent last wins,
 * whichever transaction ends last.
 */
export class GroupTransactions {
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  open(): (Start & { readonly group: string })[] {
    return Array.from(
      this.#parts.stored.pending.open,
      ({ record: { group, producerId, epoch, number, open } }) => ({
        ...open!,
        group,
        producerId: BigInt(producerId),
        epoch,
        number,
      }),
    )
  }

  /** Aborts an older transaction of the producer. It does not create the group, because no scope was checked for it. */
  begin(group: string, start: Start): number {
    const { stored, limits, isValidName } = this.#parts
    if (!isValidName(group)) return ErrorCode.INVALID_GROUP_ID
    const known = stored.pending.latest(group, start.producerId)?.record
    const order = compare(start, known)
    if (order <= 0)
      return order === 0 && known?.open !== undefined ? ErrorCode.NONE : ErrorCode.INVALID_TXN_STATE
    const { transactionalId, startedAt, timeoutMs, principal } = start
    if (stored.pending.openCountOf(principal) >= limits.openTransactionsMax) return ErrorCode.POLICY_VIOLATION
    this.#replace(group, start, { transactionalId, startedAt, timeoutMs, principal })
    return ErrorCode.NONE
  }

  /** An epoch above the transaction's own also fences its producer. */
  end(group: string, ref: Ref, outcome: 'commit' | 'abort'): void {
    const { stored, isValidName, writeOffsets } = this.#parts
    const known = stored.pending.latest(group, ref.producerId)
    if (!isValidName(group) || isLateEnd(ref, known?.record)) return
    // The transaction's record comes last, so that a retry completes a commit that a crash has interrupted.
    if (outcome === 'commit' && known?.record.number === ref.number) {
      const { offsets } = known
      this.#discard(group, ({ order }, key) => order < (offsets.get(key)?.order ?? 0))
      writeOffsets(
        group,
        Array.from(offsets.values(), ({ offset }) => offset),
      )
    }
    this.#replace(group, ref, undefined)
  }

  /** Stores pending offsets unless the producer or the member is fenced, and returns an error code for each. */
  commit(group: string, commit: Commit): number[] {
    const { stored, limits, capacity, shares, write, track } = this.#parts
    const { producer, offsets, principal = ANONYMOUS } = commit
    const known = stored.pending.latest(group, producer.producerId)
    const errorCode = checkProducer(known?.record, producer, principal) || this.#checkMember(group, commit)
    if (errorCode !== ErrorCode.NONE) return offsets.map(() => errorCode)
    const isValid = ({ metadata }: CommittedOffset): boolean =>
      metadata.length <= limits.offsetMetadataLengthMax
    const valid = offsets.filter(isValid)
    if (!capacity.makeRoom(group, this.#growthBytes(known!, valid), principal))
      return offsets.map(() => ErrorCode.INVALID_COMMIT_OFFSET_SIZE)
    if (valid.length > 0) {
      const order = stored.pending.lastOrder + 1
      shares.addOwner(group, principal.id, valid[0]!.topic)
      pendingRecords(
        known!.record,
        valid.map((offset) => ({ offset, order })),
      ).forEach(write)
      track(group)
    }
    return offsets.map((offset) => (isValid(offset) ? ErrorCode.NONE : ErrorCode.OFFSET_METADATA_TOO_LARGE))
  }

  /** Discards the pending offsets of partitions whose offsets were just set or deleted outside a transaction. */
  supersede(group: string, partitions: readonly PartitionKey[]): void {
    if (!this.#parts.stored.pending.hasOffsets(group)) return
    const keys = new Set(partitions.map(keyOf))
    this.#discard(group, (_, key) => keys.has(key))
  }

  dropTopics(isDeleted: (topicId: string) => boolean): void {
    for (const group of [...this.#parts.stored.pending.names()])
      this.#discard(group, ({ offset }) => isDeleted(offset.topicId))
  }

  #checkMember(group: string, { claim, offsets }: Commit): number {
    // Before version 3, a request cannot name a member.
    if (claim.generation < 0 && claim.memberId === '' && claim.instanceId === null) return ErrorCode.NONE
    const errorCode = this.#parts.checkCommit(group, claim, offsets)
    switch (errorCode) {
      // The member has the current generation, and this code would be fatal to a producer.
      case ErrorCode.REBALANCE_IN_PROGRESS:
        return ErrorCode.NONE
      case ErrorCode.NONE:
      case ErrorCode.UNKNOWN_MEMBER_ID:
      case ErrorCode.FENCED_INSTANCE_ID:
        return errorCode
      default:
        return ErrorCode.ILLEGAL_GENERATION
    }
  }

  /** One pending offset per committed one needs no room, so that a group keeps working in a full coordinator. */
  #growthBytes(
    { record: { group }, offsets: own }: Participation,
    offsets: readonly CommittedOffset[],
  ): number {
    const { stored } = this.#parts
    const pending = new Set(stored.pending.withOffsets(group).flatMap((other) => [...other.offsets.keys()]))
    return offsets.reduce((sum, offset) => {
      const key = keyOf(offset)
      const replaced = pending.has(key) ? own.get(key)?.offset : stored.offset(group, offset)
      return sum + Math.max(offsetBytes(offset) - (replaced === undefined ? 0 : offsetBytes(replaced)), 0)
    }, 0)
  }

  #replace(group: string, { producerId, epoch, number }: Ref, open: ParticipationRecord['open']): void {
    const { stored, write, track } = this.#parts
    const known = stored.pending.latest(group, producerId)
    const hadOffsets = (known?.offsets.size ?? 0) > 0
    const principal = open === undefined ? (known?.record.open ?? known?.record)?.principal : undefined
    write({ kind: 'participation', group, producerId: String(producerId), epoch, number, open, principal })
    if (hadOffsets) track(group)
  }

  #discard(group: string, isDiscarded: (pending: PendingOffset, key: string) => boolean): void {
    const { stored, write, track } = this.#parts
    for (const { record, offsets } of stored.pending.withOffsets(group)) {
      const keys = [...offsets]
        .filter(([key, pending]) => isDiscarded(pending, key))
        .map(([, { offset }]) => ({ topicId: offset.topicId, partition: offset.partition }))
      for (const partitions of inChunks(keys))
        write({ kind: 'delete-pending', group, producerId: record.producerId, partitions })
      if (keys.length > 0) track(group)
    }
  }
}

/** Returns a positive number if `ref` is the newer transaction. */
function compare(ref: Ref, known: ParticipationRecord | undefined): number {
  return known === undefined ? 1 : ref.epoch - known.epoch || ref.number - known.number
}

function isLateEnd(ref: Ref, known: ParticipationRecord | undefined): boolean {
  return known?.open === undefined
    ? compare(ref, known) <= 0
    : ref.epoch < known.epoch || ref.number < known.number
}

function checkProducer(
  known: ParticipationRecord | undefined,
  { transactionalId, epoch }: Commit['producer'],
  { id }: Principal,
): number {
  if (known !== undefined && epoch < known.epoch) return ErrorCode.INVALID_PRODUCER_EPOCH
  if (known?.open === undefined || epoch > known.epoch) return ErrorCode.INVALID_TXN_STATE
  const isOwner = transactionalId === known.open.transactionalId && id === (known.open.principal ?? id)
  return isOwner ? ErrorCode.NONE : ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
}
