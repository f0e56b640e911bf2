import type { LeaseRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { expiryTime } from '@sluice/foundation'
import {
  availableOf,
  CONSUMER_LEASE_BYTES_MAX,
  type ConsumerLeases,
  type DeliveryHistory,
  isDead,
  type JobMessage,
  type Lease,
  type LeaseOperation,
  NO_REQUEST,
} from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import { overdueIn } from '../reading/batch-deadlines.js'
import { recordExpiry } from './expiry-bursts.js'
import type { MessageReader } from '../reading/filtered-reader.js'
import { gapsIn, type MessageRange, offsetsOf } from '../reading/gaps.js'
import { KeyRuns } from '../reading/key-runs.js'
import { noteSkipped } from './lease-cleanup.js'

/** The limits of the messages that one `expire` operation covers. */
export const EXPIRED_AT_ONCE = { messagesMax: 4096, bytesMax: 4 * 1024 * 1024 } as const
/**
 * The size of a lease table at which no further jobs expire. An expired job can take more room than a blocked one, so a
 * full lease table must still be able to grow.
 */
const LEASE_BYTES_MAX = 1.25 * CONSUMER_LEASE_BYTES_MAX

/**
 * How early a job may expire. Once a request has found an overdue job that a worker has released, it also expires the
 * jobs with less time left than this. Otherwise the oldest job of an overloaded queue would always expire on its way to
 * the worker, and none would run.
 */
export const EXPIRY_MARGIN_MS = 200

type Expire = Extract<LeaseOperation, { readonly kind: 'expire' }>

export interface ExpiryParts {
  readonly leader: PartitionLeader
  readonly reader: MessageReader
  readonly request: Pick<LeaseRequest, 'consumerId' | 'deliveriesMax'>
}

/** True if a job's deadline applies to it. A job that has used up its attempts fails with its own error instead. */
export function canExpire(earlier: DeliveryHistory | undefined, deliveriesMax: number): boolean {
  return earlier?.ignoresDeadline !== true && !isDead(earlier, deliveriesMax)
}

/** Returns the field with which a manual retry exempts a job from its deadline, if it has one. */
export function exemptionOf(message: JobMessage | undefined): Pick<DeliveryHistory, 'ignoresDeadline'> {
  return message?.expiresAt === undefined ? {} : { ignoresDeadline: true }
}

/**
 * Returns how early the jobs after an overdue one may expire: `EXPIRY_MARGIN_MS` if a worker has released that job, and
 * otherwise 0.
 */
export function marginMsAfter({ leader, request }: ExpiryParts, offset: number): number {
  const [lease] = leader.proposedLeases(request.consumerId).within(offset, offset + 1)
  return lease?.state === 'ready' && lease.requestId !== NO_REQUEST ? EXPIRY_MARGIN_MS : 0
}

/**
 * Returns an operation that expires the overdue job at `from`, and the overdue waiting jobs that follow it within
 * `messagesMax` messages. Propose the operation before the next `await`.
 *
 * The operation turns the overdue jobs into `ready` ranges with `hasExpired`, which have no key, and which no delivery
 * sees. A read manager's sweep later moves them to the dead-letter topic, because moving them within the consume
 * request would make a fresh job wait for every dead letter. A timer for each deadline would need an index of messages
 * that the group has not reached.
 * @returns `undefined` if the job is no longer in memory, or none of the overdue jobs is waiting
 * @throws BrokerError OVERLOADED if the job can neither start nor expire yet
 */
export function planExpiry(
  { leader, reader, request: { consumerId, deliveriesMax } }: ExpiryParts,
  from: number,
  marginMs: number,
  messagesMax: number = EXPIRED_AT_ONCE.messagesMax,
): Expire | undefined {
  const { replica, projection } = leader
  const leases = leader.proposedLeases(consumerId)
  if (from < leases.logStart || from > leases.cursor) return undefined
  if (leases.hasExpiredJobs && leases.counts.bytes >= LEASE_BYTES_MAX)
    throw notYet(`Too many expired jobs of ${replica.info.name} are waiting for their dead-letter topic.`)
  const isNew = from === leases.cursor
  const end = isNew ? leases.nextCancelled : leases.cursor
  const bounds = { ...EXPIRED_AT_ONCE, messagesMax, end, isWhole: true, withProposed: projection }
  const { range } = reader.peek(replica, from, bounds)
  if (range === undefined) return undefined
  const overdue = [...overdueIn(range, expiryTime(replica.clock) ?? -Infinity, replica.clock, marginMs)]
  if (overdue[0] !== from) throw timeUnconfirmed(replica.info.name)
  const { offsets, keys } = isNew ? leading(range, overdue) : waiting(range, overdue, leases, deliveriesMax)
  if (offsets.length === 0) return undefined
  recordExpiry(leader, offsets.length)
  const to = offsets.at(-1)! + 1
  const passed = isNew ? gapsIn(range).filter((gap) => gap.to < to) : []
  const knownFrom = noteSkipped(leader, consumerId, passed)
  const at = leases.now + EXPIRY_MARGIN_MS
  const expiry = { kind: 'expire', consumerId, from, to, offsets, keys, knownFrom, at } as const
  return isNew ? expiry : { ...expiry, keepsErrors: true }
}

/**
 * Returns the overdue jobs at the start of a range of new messages, because the cursor must not pass a job that is still
 * in time.
 */
function leading(range: MessageRange, overdue: readonly number[]): Pick<Expire, 'offsets' | 'keys'> {
  const all = offsetsOf(range)
  return { offsets: overdue.filter((offset, i) => offset === all[i]), keys: [] }
}

function waiting(
  range: MessageRange,
  overdue: readonly number[],
  leases: ConsumerLeases,
  deliveriesMax: number,
): Pick<Expire, 'offsets' | 'keys'> {
  const hashes = new KeyRuns(range)
  const isDue = (lease: Lease): boolean =>
    leases.keyed.isAvailable(lease) && canExpire(availableOf(lease).earlier, deliveriesMax)
  const offsets: number[] = []
  const keys = new Set<number>()
  for (const offset of overdue) {
    const lease = leases.find(offset, hashes.keyAt(offset))
    if (lease?.state === 'blocked') keys.add(lease.key)
    else if (lease === undefined || !isDue(lease)) continue
    offsets.push(offset)
  }
  return { offsets, keys: [...keys] }
}

export function timeUnconfirmed(partition: string): BrokerError {
  return notYet(`The next job of ${partition} may have expired, but the cluster time is unconfirmed.`)
}

function notYet(reason: string): BrokerError {
  return new BrokerError('OVERLOADED', `${reason} Retry later.`, { component: 'broker', outcome: 'no' })
}
