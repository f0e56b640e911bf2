import { lostSchedulesAdvice, lostStateAdvice } from '@sluice/contracts'
import { scheduleLogOf, topicOfScheduleLog } from '@sluice/domain'
import { delay, networkReason } from '@sluice/foundation'
import type { BrokerFetch } from './broker-fetch.js'
import { brokerAddresses } from './status-command.js'
import { table } from '../terminal/text-table.js'

/** A broker's address, such as `127.0.0.1:7001`. */
type Address = string

export interface VerifyOptions {
  /** If `brokers` is empty, the brokers that run from this directory are compared. */
  readonly dataDirectory: string
  readonly brokers: readonly Address[]
  readonly topic: string | undefined
  /** Replaces the messages that are intact on no replica with a gap. */
  readonly skipsLost?: boolean
  /** The broker whose damaged state replaces the other replicas', even where theirs is intact. */
  readonly keptBroker?: number | undefined
  readonly fetchBroker: BrokerFetch
}

type Ask = (path: string, body: object) => Promise<unknown>
type Reasons = readonly { readonly broker: number; readonly reason: string }[]

/** For job outcomes, version 0.6.0 omits `same` and `repaired`. */
interface Vote {
  readonly same?: readonly number[]
  readonly different: readonly number[]
  readonly repaired?: readonly number[]
  readonly unchecked: Reasons
}

interface StateResponse extends Vote, StoredResponse {
  readonly parts: readonly string[]
}

interface StoredResponse {
  readonly next?: unknown
  readonly damaged: Reasons
  readonly unchecked: Reasons
}

/** The response of a broker's `POST /verify` for one offset range. */
interface RangeResponse extends Vote {
  readonly from: number
  readonly to: number
  readonly end: number
  readonly has_outcomes?: true
  /** Absent before version 0.6.0. */
  readonly damaged?: readonly {
    readonly from: number
    readonly to: number
    readonly state: string
    readonly reason?: string
  }[]
}

/** The response for one range of job outcomes. */
interface OutcomesResponse extends Vote {
  readonly next?: { readonly consumerId: number; readonly offset: number }
}

const METADATA = 'metadata'
const LOST =
  'LOST on every replica; run "sluice backup <directory> --allow-incomplete" before --skip-lost gives them up'
const ELECTION = { attemptsMax: 20, pollMs: 500 }
const TRANSFER_ATTEMPTS_MAX = 5
const STATUS_TIMEOUT_MS = 5_000
/** Per range. It is long, because the leader waits for lagging and unresponsive replicas. */
const VERIFY_TIMEOUT_MS = 60_000

interface PartitionStatus {
  readonly name: string
  readonly role: string
}

interface LostState {
  readonly partition: string
  readonly topic: string
  readonly address: Address
  readonly brokerId: number
}

interface BrokerStatus {
  readonly brokerId: number
  readonly partitions: readonly PartitionStatus[]
  readonly recovering?: readonly { readonly partition: string }[]
  readonly metadata?: { readonly role?: string }
  readonly lost_state?: readonly Omit<LostState, 'address' | 'brokerId'>[]
}

interface Found {
  readonly partition: string
  first: number | undefined
  last: number
  /** The number of `differences` that are skipped ranges. */
  skippedCount: number
  readonly brokers: Set<number>
  readonly differences: string[]
  readonly unchecked: Set<string>
}

const VERIFY_EXIT = { same: 0, different: 1, unchecked: 2 } as const

/**
 * Asks the leaders of the partitions and of the metadata to compare their replicas, and to repair those that differ from the
 * majority.
 * @returns the lines to print and the exit code: 1 if any replica differed or was damaged, even if it is now repaired; otherwise 2 if
 * some replicas could not be compared
 */
export async function verify(
  options: VerifyOptions,
): Promise<{ readonly lines: readonly string[]; readonly exitCode: number }> {
  if (options.keptBroker !== undefined && (options.skipsLost !== true || options.topic === undefined))
    return { lines: ['--keep-broker needs --topic and --skip-lost.'], exitCode: VERIFY_EXIT.unchecked }
  const before = await awaitLeaders(options)
  const { lost } = before
  const losses: string[] = []
  const reopened: string[] = []
  for (const name of new Set(lost.map(({ partition }) => partition))) {
    const replicas = lost.filter(({ partition }) => partition === name)
    const { text, isSettled } = await settleLoss(replicas, options)
    losses.push(`The state of ${name} ${text}`)
    if (isSettled) reopened.push(name)
  }
  const after = reopened.length > 0 ? await awaitReopened(reopened, options) : before
  const { leaders, problems } = after
  const all: Found[] = []
  for (const [partition, leader] of [...leaders].sort(([a], [b]) =>
    a.localeCompare(b, 'en', { numeric: true }),
  ))
    all.push(await verifyPartition(partition, leader, options))
  const isDifferent = lost.length > 0 || all.some(({ differences }) => differences.length > 0)
  const isIncomplete = problems.length > 0 || all.some(({ unchecked }) => unchecked.size > 0)
  const hasSkipped = reopened.length > 0 || all.some(({ skippedCount }) => skippedCount > 0)
  const isClean =
    after.lost.length === 0 &&
    all.every(({ differences, skippedCount }) => differences.length === skippedCount)
  if (hasSkipped)
    losses.push(
      isClean && !isIncomplete
        ? '--skip-lost succeeded, and these partitions are available. The exit code is 1 because damage was found.'
        : 'Run "sluice verify" again to see whether any damage remains.',
    )
  const rows = all.map((found) => [
    found.partition,
    found.first === undefined ? '-' : `${found.first} to ${found.last - 1}`,
    [...found.brokers].sort((a, b) => a - b).join(', ') || '-',
    resultOf(found),
  ])
  return {
    lines: [...table([['partition', 'offsets', 'brokers', 'result'], ...rows]), ...losses, ...problems],
    exitCode: isDifferent ? VERIFY_EXIT.different : isIncomplete ? VERIFY_EXIT.unchecked : VERIFY_EXIT.same,
  }
}

async function findLeaders({ dataDirectory, brokers, topic, fetchBroker }: VerifyOptions): Promise<{
  readonly leaders: ReadonlyMap<string, Address | undefined>
  readonly problems: readonly string[]
  readonly lost: readonly LostState[]
}> {
  const addresses = brokers.length > 0 ? brokers : brokerAddresses(dataDirectory)
  const problems: string[] = addresses.length === 0 ? [`No broker is running in ${dataDirectory}.`] : []
  const leaders = new Map<string, Address | undefined>()
  const lost: LostState[] = []
  for (const address of addresses)
    try {
      const status = (await request(fetchBroker, address, '/status')) as unknown as BrokerStatus
      for (const one of status.lost_state ?? [])
        if (one.topic === (topic ?? one.topic)) lost.push({ ...one, address, brokerId: status.brokerId })
      for (const { name, role } of groupsOf(status)) {
        const owner = topicOf(name)
        if (topic !== undefined && owner !== topic && owner !== scheduleLogOf(topic)) continue
        if (role === 'leader' || !leaders.has(name))
          leaders.set(name, role === 'leader' ? address : undefined)
      }
    } catch (error) {
      problems.push(`The broker at ${address} does not respond: ${networkReason(error)}`)
    }
  return { leaders, problems, lost }
}

/** A partition has no leader for a moment during a transfer, as after a restart. Waiting cannot help one that is damaged. */
async function awaitLeaders(options: VerifyOptions): ReturnType<typeof findLeaders> {
  for (let attempt = 1; ; attempt++) {
    const found = await findLeaders(options)
    const isHealthy = found.problems.length === 0 && found.lost.length === 0
    const isElecting = isHealthy && [...found.leaders.values()].includes(undefined)
    if (!isElecting || attempt === TRANSFER_ATTEMPTS_MAX) return found
    await delay(ELECTION.pollMs)
  }
}

function topicOf(partition: string): string {
  return partition.slice(0, Math.max(partition.lastIndexOf('.'), 0))
}

/** Waits until these partitions have leaders and no damaged replicas, but not longer than for an election. */
async function awaitReopened(
  partitions: readonly string[],
  options: VerifyOptions,
): ReturnType<typeof findLeaders> {
  for (let attempt = 1; ; attempt++) {
    const found = await findLeaders(options)
    const isOpen = (name: string): boolean =>
      found.leaders.get(name) !== undefined && !found.lost.some(({ partition }) => partition === name)
    if (partitions.every(isOpen)) return found
    if (attempt === ELECTION.attemptsMax) {
      const closed = partitions
        .filter((name) => !isOpen(name))
        .map((name) => `${name} has not reopened on every broker yet.`)
      return { ...found, problems: [...found.problems, ...closed] }
    }
    await delay(ELECTION.pollMs)
  }
}

/** Giving up state can run finished jobs again, so the operator must name the topic. */
async function settleLoss(
  replicas: readonly LostState[],
  options: VerifyOptions,
): Promise<{ readonly text: string; readonly isSettled: boolean }> {
  const { topic } = replicas[0]!
  if (options.skipsLost !== true || options.topic === undefined)
    return {
      text: `is DAMAGED at ${replicas.map((one) => one.address).join(', ')}. ${lostStateAdvice(topic)}`,
      isSettled: false,
    }
  try {
    const tables = await skipState(replicas, options)
    const text =
      tables.length === 0 ? 'was repaired.' : `continues without its lost rows of ${tables.join(', ')}.`
    return { text, isSettled: true }
  } catch (error) {
    return { text: `is still DAMAGED: ${networkReason(error)}`, isSettled: false }
  }
}

/** Returns the tables whose lost rows were given up. A broker changes nothing if it names another that loses less. */
async function skipState(
  replicas: readonly LostState[],
  { keptBroker, fetchBroker }: VerifyOptions,
): Promise<readonly string[]> {
  const asked = new Set<number>()
  for (let id = keptBroker ?? replicas[0]!.brokerId; !asked.has(id);) {
    asked.add(id)
    const replica = replicas.find(({ brokerId }) => brokerId === id)
    if (replica === undefined)
      throw new Error(
        `Broker ${id} has not reported this loss. Include all of the partition's brokers in the command.`,
      )
    const body = { partition: replica.partition, is_chosen: keptBroker !== undefined }
    const reply = await request(fetchBroker, replica.address, '/verify/skip-state', body)
    if (typeof reply['better_broker'] !== 'number') return reply['tables'] as readonly string[]
    id = reply['better_broker']
  }
  throw new Error('Its replicas are still being compared. Run the command again.')
}

/** Includes the replicas that are closed until they are copied, because a partition may have no other. */
function groupsOf({ partitions, recovering = [], metadata }: BrokerStatus): readonly PartitionStatus[] {
  return [
    ...partitions,
    ...recovering.map(({ partition }) => ({ name: partition, role: 'closed' })),
    { name: METADATA, role: metadata?.role ?? 'unknown' },
  ]
}

async function verifyPartition(
  partition: string,
  leader: Address | undefined,
  options: VerifyOptions,
): Promise<Found> {
  const leaderless =
    partition === METADATA
      ? 'it has no leader whose version can compare state'
      : 'the partition has no leader'
  const found: Found = {
    partition,
    first: undefined,
    last: 0,
    skippedCount: 0,
    brokers: new Set(),
    differences: [],
    unchecked: new Set(leader === undefined ? [leaderless] : []),
  }
  if (leader === undefined) return found
  const ask = leaderRequests(partition, leader, options)
  const noteFailure = (error: unknown): void => void found.unchecked.add(networkReason(error))
  const hasOutcomes = partition !== METADATA && (await verifyMessages(found, ask, options).catch(noteFailure))
  await verifyState(found, ask).catch(noteFailure)
  if (hasOutcomes === true) await verifyOutcomes(found, ask).catch(noteFailure)
  return found
}

/** Follows the leadership, which moves when the leader itself is repaired. */
function leaderRequests(partition: string, first: Address, options: VerifyOptions): Ask {
  let leader = first
  return async (path, body) => {
    for (let attempt = 1; ; attempt++)
      try {
        return await request(options.fetchBroker, leader, path, { partition, ...body })
      } catch (error) {
        if ((error as Error).cause !== 'NOT_LEADER' || attempt === ELECTION.attemptsMax) throw error
        await delay(ELECTION.pollMs)
        leader = (await findLeaders(options)).leaders.get(partition) ?? leader
      }
  }
}

/** Returns whether the partition has job outcomes. */
async function verifyMessages(
  found: Found,
  ask: Ask,
  { skipsLost = false, topic }: VerifyOptions,
): Promise<boolean> {
  const owner = topicOf(found.partition)
  const isScheduleLog = topicOfScheduleLog(owner) !== undefined
  // Giving up schedules can run cancelled jobs, so the operator must name their log.
  const skip = skipsLost && { skip_lost: true, ...(isScheduleLog && { skip_schedules: topic === owner }) }
  const lost = skipsLost && isScheduleLog ? `LOST on every replica. ${lostSchedulesAdvice(owner)}` : LOST
  for (let from = 0; ;) {
    const range = (await ask('/verify', { from, ...skip })) as RangeResponse
    if (skipsLost && range.damaged === undefined)
      found.unchecked.add("its leader's version cannot skip messages")
    note(found, range, lost)
    from = range.to
    if (from >= range.end) return range.has_outcomes === true
  }
}

/** Returns the next slice, if one was given. */
async function verifyStored(found: Found, ask: Ask, slice?: unknown): Promise<unknown> {
  const stored = (await ask('/verify/stored', { slice })) as StoredResponse
  noteDamage(found, stored)
  for (const { broker, reason } of stored.unchecked) found.unchecked.add(`broker ${broker}: ${reason}`)
  return stored.next
}

async function verifyState(found: Found, ask: Ask): Promise<void> {
  await verifyStored(found, ask)
  // A slice has batches of many partitions, and every broker has a replica of the metadata.
  let slice: unknown = found.partition === METADATA ? 0 : undefined
  while (slice !== undefined) slice = await verifyStored(found, ask, slice)
  let next: unknown
  do {
    const page = (await ask('/verify/state', { schedules_from: next })) as StateResponse
    noteDamage(found, page)
    noteVote(found, page.parts.join(', '), page)
    next = page.next
  } while (next !== undefined)
}

async function verifyOutcomes(found: Found, ask: Ask): Promise<void> {
  for (let next: OutcomesResponse['next'] = { consumerId: 0, offset: 0 }; next !== undefined;) {
    const range = (await ask('/verify', {
      outcomes_of: next.consumerId,
      from: next.offset,
    })) as OutcomesResponse
    noteVote(found, 'job outcomes', range)
    next = range.next
  }
}

function note(found: Found, range: RangeResponse, lost: string): void {
  const { from, to } = range
  if (to === from) return
  found.first ??= from
  found.last = to
  for (const { state, reason, ...offsets } of range.damaged ?? []) {
    const result = state === 'skipped' ? 'skipped' : state === 'lost' ? lost : `DAMAGED: ${reason}`
    const line = `${offsets.from} to ${offsets.to - 1} ${result}`
    if (found.differences.includes(line)) continue
    found.differences.push(line)
    if (state === 'skipped') found.skippedCount++
  }
  noteVote(found, `${from} to ${to - 1}`, range)
}

function noteDamage({ differences }: Found, { damaged }: StoredResponse): void {
  for (const { broker, reason } of damaged) {
    const line = `DAMAGED on broker ${broker}: ${reason}`
    if (!differences.includes(line)) differences.push(line)
  }
}

function noteVote(found: Found, subject: string, { same, different, repaired = [], unchecked }: Vote): void {
  for (const broker of [...(same ?? []), ...different]) found.brokers.add(broker)
  for (const { broker, reason } of unchecked) found.unchecked.add(`broker ${broker}: ${reason}`)
  const add = (result: string, brokers: readonly number[]): void => {
    const line = `${subject} ${result} ${brokers.join(', ')}`
    if (brokers.length > 0 && !found.differences.includes(line)) found.differences.push(line)
  }
  const hasMajority = same?.length !== 0 || repaired.length > 0
  add(
    hasMajority ? 'DIFFERENT on broker' : 'DIFFERENT, without a majority, on brokers',
    different.filter((broker) => !repaired.includes(broker)),
  )
  add('repaired on broker', repaired)
}

function resultOf({ partition, first, differences, unchecked }: Found): string {
  const open = [...unchecked].map((reason) => `not compared: ${reason}`)
  const parts = [...differences, ...open]
  if (parts.length > 0) return parts.join('; ')
  return first === undefined && partition !== METADATA ? 'empty' : 'same'
}

async function request(
  fetchBroker: BrokerFetch,
  address: Address,
  path: string,
  body?: unknown,
): Promise<Record<string, unknown>> {
  const response = await fetchBroker(
    address,
    path,
    body === undefined
      ? { signal: AbortSignal.timeout(STATUS_TIMEOUT_MS) }
      : {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify(body),
          signal: AbortSignal.timeout(VERIFY_TIMEOUT_MS),
        },
  )
  const reply = (await response.json()) as Record<string, unknown>
  if (response.ok) return reply
  if (response.status === 404 && path.startsWith('/verify/'))
    throw new Error("its leader's version cannot compare state")
  throw new Error(typeof reply['message'] === 'string' ? reply['message'] : `HTTP ${response.status}`, {
    cause: reply['code'],
  })
}
