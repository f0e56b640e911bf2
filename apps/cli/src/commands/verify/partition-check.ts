import { lostSchedulesAdvice } from '@sluice/contracts'
import { topicOfScheduleLog } from '@sluice/domain'
import { delay, networkReason } from '@sluice/foundation'
import { Rejection, request } from './broker-request.js'
import type { SkipOptions } from './lost-state.js'
import { ELECTION, METADATA, type Survey, topicOf } from './survey.js'

type Ask = (path: string, body: object) => Promise<unknown>
type Reasons = readonly { readonly broker: number; readonly reason: string }[]

interface Vote {
  readonly same: readonly number[]
  readonly different: readonly number[]
  readonly repaired: readonly number[]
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
  readonly damaged: readonly {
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

const LOST =
  'LOST on every replica; run "sluice backup <directory> --allow-incomplete" before --skip-lost gives them up'
const DAMAGE_CODES: readonly unknown[] = ['CORRUPT_BATCH', 'MESSAGES_DAMAGED', 'STATE_DAMAGED']
const RETRIED_CODES: readonly unknown[] = ['NOT_LEADER', 'OVERLOADED']

export interface Found {
  readonly partition: string
  state: 'waiting' | 'running' | 'finished' | 'deleted'
  first: number | undefined
  last: number
  /** The number of `differences` that are skipped ranges. */
  skippedCount: number
  readonly brokers: Set<number>
  readonly differences: string[]
  readonly unchecked: Set<string>
}

export function nothingFound(partition: string): Found {
  return {
    partition,
    state: 'waiting',
    first: undefined,
    last: 0,
    skippedCount: 0,
    brokers: new Set(),
    differences: [],
    unchecked: new Set(),
  }
}

/** Checks a partition or the metadata, and adds each result to `found` as it arrives. An interrupted check stays `running`. */
export async function verifyPartition(found: Found, survey: Survey, options: SkipOptions): Promise<void> {
  const { partition, differences, unchecked } = found
  found.state = 'running'
  const ask = leaderRequests(partition, survey, options)
  const noteFailure = (error: unknown): void => {
    if (error instanceof Rejection && DAMAGE_CODES.includes(error.errorCode))
      differences.push(`DAMAGED: ${error.message}`)
    else unchecked.add(networkReason(error))
  }
  const hasOutcomes = partition !== METADATA && (await verifyMessages(found, ask, options).catch(noteFailure))
  await verifyState(found, ask).catch(noteFailure)
  if (hasOutcomes === true) await verifyOutcomes(found, ask).catch(noteFailure)
  // Replicas delete their rows at different times, so a deletion can look like any fault.
  if (differences.length + unchecked.size > 0 && (await survey.wasDeleted(partition))) {
    differences.length = found.skippedCount = 0
    unchecked.clear()
    found.state = 'deleted'
  } else if (!options.signal.aborted) found.state = 'finished'
}

/** Follows the leadership, which moves when the leader itself is repaired. */
function leaderRequests(partition: string, survey: Survey, options: SkipOptions): Ask {
  const leaderless = `${partition === METADATA ? 'it' : 'the partition'} has no leader`
  return async (path, body) => {
    for (let attempt = 1; ; attempt++)
      try {
        if (survey.leaderOf(partition) === undefined) await survey.refreshIfOld()
        const leader = survey.leaderOf(partition)
        if (leader === undefined) throw new Rejection(leaderless, 'NOT_LEADER')
        return await request(options, leader, path, { partition, ...body })
      } catch (error) {
        // A lost response may have reported a repair, which a retry would hide. Only later requests avoid that broker.
        if (!(error instanceof Rejection)) await survey.refresh()
        const isRetried =
          error instanceof Rejection &&
          RETRIED_CODES.includes(error.errorCode) &&
          attempt < ELECTION.attemptsMax &&
          survey.mayHaveLeaderSoon(partition)
        if (!isRetried || (await survey.wasDeleted(partition))) throw error
        await delay(ELECTION.pollMs, options.signal)
        await survey.refresh()
      }
  }
}

/** Returns whether the partition has job outcomes. */
async function verifyMessages(
  found: Found,
  ask: Ask,
  { skipsLost = false, topic }: SkipOptions,
): Promise<boolean> {
  const owner = topicOf(found.partition)
  const isScheduleLog = topicOfScheduleLog(owner) !== undefined
  // Giving up schedules can run cancelled jobs, so the operator must name their log.
  const skip = skipsLost && { skip_lost: true, ...(isScheduleLog && { skip_schedules: topic === owner }) }
  const lost = skipsLost && isScheduleLog ? `LOST on every replica. ${lostSchedulesAdvice(owner)}` : LOST
  for (let from = 0; ;) {
    const range = (await ask('/verify', { from, ...skip })) as RangeResponse
    note(found, range, lost)
    from = range.to
    if (from >= range.end) return range.has_outcomes === true
  }
}

/** Returns the next slice, if one was given. */
async function verifyStored(found: Found, ask: Ask, slice?: unknown): Promise<unknown> {
  const stored = (await ask('/verify/stored', { slice })) as StoredResponse
  noteDamage(found, stored)
  noteUnchecked(found, stored.unchecked)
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
  for (const { state, reason, ...offsets } of range.damaged) {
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

function noteUnchecked(found: Found, unchecked: Reasons): void {
  for (const { broker, reason } of unchecked) found.unchecked.add(`broker ${broker}: ${reason}`)
}

function noteVote(found: Found, subject: string, { same, different, repaired, unchecked }: Vote): void {
  for (const broker of [...same, ...different]) found.brokers.add(broker)
  noteUnchecked(found, unchecked)
  const add = (result: string, brokers: readonly number[]): void => {
    const line = `${subject} ${result} ${brokers.join(', ')}`
    if (brokers.length > 0 && !found.differences.includes(line)) found.differences.push(line)
  }
  const hasMajority = same.length > 0 || repaired.length > 0
  add(
    hasMajority ? 'DIFFERENT on broker' : 'DIFFERENT, without a majority, on brokers',
    different.filter((broker) => !repaired.includes(broker)),
  )
  add('repaired on broker', repaired)
}
