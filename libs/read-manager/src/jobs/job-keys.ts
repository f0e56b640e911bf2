import { type MetadataFollower, type PartitionClient, topicNotFound } from '@sluice/broker-client'
import type { CancelForGroupCall, KeyedJob, KeyedJobId, RpcRequest } from '@sluice/contracts'
import {
  BrokerError,
  type CancelledFor,
  dedupKeyHash,
  delayedTicket,
  logTicketHash,
  positionOfTicket,
  type ScheduledKey,
  scheduledKeyOfTicket,
  scheduledName,
  ticketHash,
  topicTicketHashes,
} from '@sluice/domain'
import { Batcher, endedWithin, randomId } from '@sluice/foundation'
import type { PartitionInfo, TopicInfo } from '@sluice/metadata'

/** A message in a schedule log. */
export interface DelayedJob {
  readonly kind: 'delayed' | 'cancelled'
  readonly deliverAt: number
  readonly offset: number
  readonly ticket: string
  /** The last part of the job's id: its dedup key or schedule id. Absent if the job was found by its held dedup key. */
  readonly label?: string
  readonly cancelledFor?: CancelledFor | undefined
}

export type ForGroup = Omit<CancelForGroupCall, 'key'>

export type KeyTarget =
  | { readonly kind: 'stored'; readonly partition: number; readonly offset: number }
  | DelayedJob
  /**
   * `loggedAs` is the schedule log's ticket for a job from an outbox. It replaces the outbox's ticket in the status,
   * which tells clients that the job is no longer in the outbox.
   */
  | { readonly kind: 'unknown'; readonly loggedAs?: string }

interface JobKeysParts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh'>
  readonly partitions: Pick<
    PartitionClient,
    | 'findDelayed'
    | 'findKeyedJobs'
    | 'findStoredTickets'
    | 'cancelScheduled'
    | 'cancelDelayed'
    | 'cancelForGroup'
    | 'listScheduled'
  >
}

type Found = ReadonlyMap<string, KeyTarget>
/** The hashes to look up, each with whether it stands for a dedup key or a ticket. */
type Hashes = Map<string, 'key' | 'ticket'>

const TIME = { timeoutMs: 10_000 }
const KEYS_AT_ONCE = 1000
/** The most delayed jobs in one lookup. It is small, because the leader reads their whole messages. */
const DELAYED_AT_ONCE = 100
const FOLLOWED_MOVES_MAX = 100
const KEY_LOOKUPS_MAX = 5
const REFRESH_MS = 500
/**
 * The highest plausible sequence (offset) in a schedule log. A ticket's number is the sequence plus a base from the
 * metadata, so a higher result suggests that this read manager does not know the ticket's base yet.
 */
const LIKELY_SEQUENCE_MAX = 1e11
const UNKNOWN: KeyTarget = { kind: 'unknown' }

/**
 * Finds jobs by their dedup keys and tickets, which `docs/internals/jobs.md` describes.
 *
 * A lookup asks the schedule log first, and then the topic's partitions, because a hash does not say which one has the
 * job. A job leaves the schedule log only after its ticket is stored, so this order cannot miss it. A ticket that no
 * leader has in memory is then searched in the brokers' databases. Lookups that start in one turn of the event loop
 * share their RPCs.
 */
export class JobKeys {
  readonly #parts: JobKeysParts
  readonly #hashes = new Batcher({
    name: 'job lookup',
    countMax: KEYS_AT_ONCE,
    serve: async (queries: readonly (readonly [string, 'key' | 'ticket'])[], topic: string) => {
      const found = await this.#search(topic, new Map(queries))
      return queries.map(([hash]) => found.get(hash) ?? UNKNOWN)
    },
  })
  readonly #logged = new Batcher({
    name: 'job lookup',
    countMax: KEYS_AT_ONCE,
    serve: (hashes: readonly string[], topic: string) => this.#searchLog(topic, hashes),
  })
  readonly #waiting = new Batcher({
    name: 'job lookup',
    countMax: DELAYED_AT_ONCE,
    serve: async (queries: RpcRequest<'FIND_DELAYED'>['request'], topic: string) => {
      const log = await this.scheduleLog(topic)
      return log === undefined
        ? queries.map(() => null)
        : this.#parts.partitions.findDelayed(log.groupId, queries, TIME)
    },
  })

  constructor(parts: JobKeysParts) {
    this.#parts = parts
  }

  /**
   * Returns where the job with this id is. For an id without a ticket, that is the job that holds the key, or else the
   * newest one that had it.
   * @throws BrokerError
   */
  async find(topic: string, id: KeyedJobId): Promise<KeyTarget> {
    const job = await this.#findById(topic, id)
    if (job.kind !== 'cancelled' || id.key === '') return job
    // A cancelled job is looked up again by its ticket, because a lookup by dedup key reports a unique job as cancelled
    // even if the job continues for other groups.
    const key = [job.deliverAt, job.offset] as const
    const followed = await this.#follow(topic, { ticket: job.ticket, label: id.key, key })
    return followed.kind === 'delayed' || followed.kind === 'stored' ? followed : job
  }

  async #findById(topic: string, { key, ticket }: KeyedJobId): Promise<KeyTarget> {
    if (ticket === undefined) return this.#findKey(topic, key)
    const wasKnown = this.#knowsBase(topic, ticket)
    const job = await this.#findTicket(topic, key, ticket)
    if (job.kind !== 'unknown' || wasKnown) return job
    // The lookup is repeated with fresh metadata, because a ticket base may just have been added.
    await endedWithin([this.#parts.metadata.refresh().catch(() => undefined)], REFRESH_MS)
    return this.#knowsBase(topic, ticket) ? this.#findTicket(topic, key, ticket) : job
  }

  #knowsBase(topic: string, ticket: string): boolean {
    const sequence = positionOfTicket(ticket, this.#bases(topic))?.key[1] ?? 0
    return sequence <= LIKELY_SEQUENCE_MAX
  }

  #bases(topic: string): readonly number[] {
    return this.#parts.metadata.state.ticketBases(topic)
  }

  /** @throws BrokerError OVERLOADED */
  async #findKey(topic: string, key: string): Promise<KeyTarget> {
    for (let count = 0; count < KEY_LOOKUPS_MAX; count++) {
      const job = await this.#lookUp(topic, dedupKeyHash(key), 'key')
      if (!('ticket' in job)) return job
      const base = await this.#baseOf(topic, key, job, this.#bases(topic).at(-1)!)
      if (base !== undefined) return withBase(job, base)
    }
    throw jobChanged()
  }

  /**
   * Returns the base that a job's ticket adds to its offset in the schedule log. A lookup by dedup key gives only the
   * job's position, without that base. Returns `undefined` if the job has just been moved, or has become due.
   * @param assumed the base to return for a cancelled job that no base finds. Such a job was rescheduled, so its ticket
   * does not follow from its last position.
   */
  async #baseOf(topic: string, label: string, job: DelayedJob, assumed: number): Promise<number | undefined> {
    const bases = this.#bases(topic)
    if (bases.length === 1) return bases[0]
    const key = [job.deliverAt, job.offset] as const
    if (job.kind === 'delayed') {
      const log = await this.scheduleLog(topic)
      const query = { kind: 'waiting', from: key, countMax: 1, lookup: { omitsValue: true } } as const
      const page = log && (await this.#parts.partitions.listScheduled(log.groupId, query, TIME))
      const message = page?.messages[0]
      return message && (message.details.ticketBase ?? 0)
    }
    for (const base of bases.toReversed()) {
      const { ticket } = withBase(job, base)
      if ((await this.#follow(topic, { ticket, label, key })).kind !== 'unknown') return base
    }
    return assumed
  }

  /**
   * Cancels a delayed message for all groups, or for one. If it is no longer waiting, returns what has become of it.
   * @throws BrokerError OVERLOADED if it has just been moved
   */
  async cancel(topic: string, key: string, job: DelayedJob, forGroup?: ForGroup): Promise<KeyTarget> {
    const log = await this.scheduleLog(topic)
    if (log !== undefined && (await this.#cancelIn(log, key, job, forGroup)))
      return { ...job, kind: 'cancelled' }
    const current = await this.find(topic, { kind: 'key', key, ticket: job.ticket })
    if (current.kind === 'delayed') throw jobChanged()
    return current
  }

  async #cancelIn(
    { groupId }: PartitionInfo,
    key: string,
    { deliverAt, offset, label }: DelayedJob,
    forGroup: ForGroup | undefined,
  ): Promise<boolean> {
    const { partitions } = this.#parts
    if (forGroup !== undefined)
      return partitions.cancelForGroup(groupId, { ...forGroup, key: [deliverAt, offset] }, TIME)
    if (label !== undefined)
      return (
        (await partitions.cancelDelayed(groupId, { from: [deliverAt, offset], isDryRun: false }, TIME))
          .count === 1
      )
    const call = { name: scheduledName('keyed', dedupKeyHash(key)), offset, requestId: randomId() }
    return partitions.cancelScheduled(groupId, call, TIME)
  }

  #findTicket(topic: string, key: string, ticket: string): Promise<KeyTarget> {
    if (scheduledKeyOfTicket(ticket) === undefined) return this.#findFromSource(topic, key, ticket)
    if (key !== '') return this.#findDelayed(topic, key, ticket)
    return this.#follow(topic, { ticket, label: '', key: positionOfTicket(ticket, this.#bases(topic))!.key })
  }

  /**
   * Finds a job by the ticket that an outbox gave it. The schedule log maps that ticket only to a message's position,
   * so a second lookup finds what has become of the message.
   */
  async #findFromSource(topic: string, label: string, ticket: string): Promise<KeyTarget> {
    const keyed =
      label === '' ? UNKNOWN : await this.#lookUp(topic, ticketHash(dedupKeyHash(label), ticket), 'ticket')
    if ('ticket' in keyed) return this.#findPosition(topic, label, keyed)
    if (keyed.kind === 'stored') return keyed
    const logged = await this.#logged.call(topic, logTicketHash('delayed', ticket))
    // If the schedule log has no record of the ticket, the job may still be delayed, because it can be rescheduled to a
    // time after that record expires.
    if (logged === undefined)
      return (await this.#findInTopic(topic, ticket)) ?? this.#follow(topic, { ticket, label })
    const job = await this.#follow(topic, { ticket, label, key: [logged.deliverAt, logged.offset] })
    return job.kind === 'unknown'
      ? { ...job, loggedAs: withBase(logged, this.#bases(topic).at(-1)!).ticket }
      : job
  }

  /**
   * Finds the job that has had this position in the schedule log, by trying the position's ticket with each of the
   * log's bases, newest first.
   */
  async #findPosition(topic: string, label: string, position: DelayedJob): Promise<KeyTarget> {
    for (const base of this.#bases(topic).toReversed()) {
      const job = await this.#findDelayed(topic, label, withBase(position, base).ticket)
      if (job.kind !== 'unknown') return job
    }
    return UNKNOWN
  }

  /**
   * Looks for a ticket's job among the delayed jobs, then in the topic, and then among the cancelled ones. A job leaves
   * the schedule log only after its ticket is stored, so this order cannot miss it.
   */
  async #follow(topic: string, wanted: RpcRequest<'FIND_DELAYED'>['request'][number]): Promise<KeyTarget> {
    const waiting = await this.#waiting.call(topic, wanted)
    if (waiting !== null) {
      const { dueAt, sequence, ticket, label, cancelledFor } = waiting
      return { kind: 'delayed', deliverAt: dueAt, offset: sequence, ticket, label, cancelledFor }
    }
    const stored = await this.#findInTopic(topic, wanted.ticket)
    if (stored !== undefined) return stored
    const cancelled = await this.findCancellation(topic, wanted.ticket)
    return cancelled === undefined ? UNKNOWN : { ...cancelled, ticket: wanted.ticket }
  }

  /** Returns the offset of a cancelled job's record, and the time of the cancellation as `deliverAt`. */
  findCancellation(topic: string, ticket: string): Promise<DelayedJob | undefined> {
    return this.#logged.call(topic, logTicketHash('cancelled', ticket))
  }

  async #searchLog(topic: string, hashes: readonly string[]): Promise<readonly (DelayedJob | undefined)[]> {
    const { partitions } = this.#parts
    const log = await this.scheduleLog(topic)
    if (log === undefined) return hashes.map(() => undefined)
    const recent = await partitions.findKeyedJobs(log.groupId, hashes, TIME)
    const stored =
      recent.length === hashes.length ? [] : await partitions.findStoredTickets(log.groupId, hashes, TIME)
    const found = new Map(
      [...recent, ...stored].map((row) => [row.hash, delayedTarget({ ...row, isHeld: false })]),
    )
    return hashes.map((hash) => found.get(hash))
  }

  async #findInTopic(topic: string, ticket: string): Promise<KeyTarget | undefined> {
    const found = topicTicketHashes(ticket).map(async ({ hash, distance }) => {
      const job = await this.#lookUp(topic, hash, 'ticket')
      return job.kind === 'stored' ? { ...job, offset: job.offset - distance } : undefined
    })
    return (await Promise.all(found)).find((job) => job !== undefined)
  }

  /**
   * Finds a job by the ticket of a delayed publish whose id ends in a label (a dedup key or schedule id). The label is
   * tried as a dedup key first, because a delayed message holds its key until its ticket is stored, which happens when
   * the message is published to its topic or cancelled.
   */
  async #findDelayed(topic: string, label: string, first: string): Promise<KeyTarget> {
    const keyHash = dedupKeyHash(label)
    // Each further iteration follows one reschedule of the job. That is needed only for the receipt that a duplicate
    // publish got after the job had been rescheduled.
    for (let ticket = first, moveCount = 0; moveCount <= FOLLOWED_MOVES_MAX; moveCount++) {
      const newest = await this.#findKey(topic, label)
      if ('ticket' in newest && newest.ticket === ticket) return newest
      const { base, key } = positionOfTicket(ticket, this.#bases(topic))!
      const canFollow = moveCount === 0
      // If no job has the label as its key, it is probably a schedule id. The ticket is then followed first, because the
      // next lookup would read every partition's database.
      const followsFirst = canFollow && newest.kind === 'unknown'
      const early = followsFirst ? await this.#follow(topic, { ticket, label, key }) : UNKNOWN
      if (early.kind !== 'unknown') return early
      const job = await this.#lookUp(topic, ticketHash(keyHash, ticket), 'ticket')
      const isMoved = 'ticket' in job && job.offset > key[1]
      if (canFollow && !followsFirst && (isMoved || job.kind === 'unknown')) {
        const followed = await this.#follow(topic, { ticket, label, key })
        if (followed.kind !== 'unknown') return followed
      }
      if (job.kind === 'stored') return job
      if (base === undefined) break
      if (!isMoved) return this.#findCancelledKey(topic, label, { base, key }, job)
      ticket = withBase(job, base).ticket
    }
    return UNKNOWN
  }

  /**
   * Finds a cancelled job that has a dedup key. Its cancellation has stored the ticket as the plain position in the
   * schedule log, without adding `base`.
   * @param found the result of the lookup for the ticket with its base
   */
  async #findCancelledKey(
    topic: string,
    label: string,
    { base, key: [dueAt, sequence] }: { readonly base: number; readonly key: ScheduledKey },
    found: KeyTarget,
  ): Promise<KeyTarget> {
    const hash = ticketHash(dedupKeyHash(label), delayedTicket(sequence, dueAt))
    const job = base === 0 ? found : await this.#lookUp(topic, hash, 'ticket')
    if (!('ticket' in job) || job.offset !== sequence) return UNKNOWN
    return (await this.#baseOf(topic, label, job, base)) === base ? withBase(job, base) : UNKNOWN
  }

  #lookUp(topic: string, hash: string, kind: 'key' | 'ticket'): Promise<KeyTarget> {
    return this.#hashes.call(topic, [hash, kind])
  }

  async #search(name: string, kinds: Hashes): Promise<Found> {
    const { metadata, partitions } = this.#parts
    const hashes = [...kinds.keys()]
    const log = await this.scheduleLog(name)
    const topic = metadata.state.topic(name)
    if (topic === undefined) throw topicNotFound(name, 'topic')
    // A key leaves the schedule log only after its message is in the topic, so this order cannot miss it.
    const delayed = log === undefined ? [] : await partitions.findKeyedJobs(log.groupId, hashes, TIME)
    const waiting = new Set(delayed.filter(({ isHeld }) => isHeld).map(({ hash }) => hash))
    const others = hashes.filter((hash) => !waiting.has(hash))
    const stored = await Promise.all(
      topic.partitions
        .slice(0, others.length === 0 ? 0 : topic.keyPartitions)
        .map(async ({ groupId, number }) =>
          (await partitions.findKeyedJobs(groupId, others, TIME)).map((job) => ({
            ...job,
            target: { kind: 'stored', partition: number, offset: job.offset } as const,
          })),
        ),
    )
    const jobs = [...delayed.map((job) => ({ ...job, target: delayedTarget(job) })), ...stored.flat()]
    jobs.sort((a, b) => Number(a.isHeld) - Number(b.isHeld) || a.appendedAt - b.appendedAt)
    const found = new Map<string, KeyTarget>(jobs.map(({ hash, target }) => [hash, target]))
    const missing = hashes.filter((hash) => kinds.get(hash) === 'ticket' && !found.has(hash))
    if (missing.length === 0) return found
    return new Map([...found, ...(await this.#storedTickets(topic, log, missing))])
  }

  /**
   * Looks up ticket hashes in the brokers' databases. The topic's results come after the schedule log's, so that the
   * topic's result wins if both have a ticket.
   */
  async #storedTickets(
    topic: TopicInfo,
    log: PartitionInfo | undefined,
    hashes: readonly string[],
  ): Promise<readonly (readonly [string, KeyTarget])[]> {
    const searched = [...(log === undefined ? [] : [log]), ...topic.partitions.slice(0, topic.keyPartitions)]
    const found = searched.map(async (partition) =>
      (await this.#parts.partitions.findStoredTickets(partition.groupId, hashes, TIME)).map(
        ({ hash, offset, at }) => {
          const target: KeyTarget =
            partition === log
              ? delayedTarget({ isHeld: false, offset, at })
              : { kind: 'stored', partition: partition.number, offset }
          return [hash, target] as const
        },
      ),
    )
    return (await Promise.all(found)).flat()
  }

  /**
   * Returns the topic's schedule log, if it has one. A miss refreshes the metadata, because the topic's first delayed
   * message may just have created the log.
   */
  async scheduleLog(topic: string): Promise<PartitionInfo | undefined> {
    const { metadata } = this.#parts
    if (metadata.state.scheduleLog(topic) === undefined) await metadata.refresh()
    return metadata.state.scheduleLog(topic)
  }
}

export function jobChanged(): BrokerError {
  return new BrokerError('OVERLOADED', 'the delayed job is being moved or released; retry the request', {
    outcome: 'no',
  })
}

function withBase(job: DelayedJob, base: number): DelayedJob {
  return { ...job, ticket: delayedTicket(job.offset, job.deliverAt, base) }
}

/** Converts a row of a schedule log into a job. Its ticket lacks the base, which `withBase` adds. */
function delayedTarget({
  isHeld,
  offset,
  at,
  cancelledFor,
}: Pick<KeyedJob, 'isHeld' | 'offset' | 'at' | 'cancelledFor'>): DelayedJob {
  return {
    kind: isHeld ? 'delayed' : 'cancelled',
    deliverAt: at,
    offset,
    ticket: delayedTicket(offset, at),
    cancelledFor,
  }
}
