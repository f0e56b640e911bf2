import {
  type Attempt,
  type Delivery,
  type History,
  isLost,
  type StoredMessage,
  type Violation,
} from './history.js'
import { checkRoundJobs } from './job-oracle.js'
import { checkLiveness } from './liveness.js'
import { DELAY_MS_MAX, type Plan } from './plan.js'

export interface Terms extends Pick<Plan, 'order' | 'blocks' | 'keyConcurrency'> {
  /** Every value that `maxDeliveries` has had. */
  readonly maxDeliveries: readonly number[]
}

interface Life {
  readonly message: StoredMessage
  readonly attempts: readonly Attempt[]
  readonly deliveries: readonly Delivery[]
  /** The delivery counts whose lease a fault may have let expire. */
  readonly lostCounts: ReadonlySet<number>
  /** For each of its dead letters, the number of deliveries that it states. */
  readonly deaths: readonly number[]
  /** When the operator saw its dead letter. */
  readonly deadSeenAt: number | undefined
  /** Retention had deleted it by the end of the round. */
  readonly isDeleted: boolean
}

/**
 * Returns the violations in the history of one round. Together with the drill's other checks, it requires that:
 *
 * - every message was handled, dead-lettered, cancelled, or reported as skipped;
 * - each attempt corresponds to one handler call, unless a crash or an outage cost a lease;
 * - keys and partitions were handled in order, and a flooding key starved no other in a fair group with one worker;
 * - a message was isolated only after a fault, and a crash dead-lettered no other message, unless `maxDeliveries` was 1 or
 *   changed;
 * - without faults, no eligible message waited for more than 1.5 seconds while a handler was free, except in partition and
 *   timestamp order;
 * - in rounds without faults, every job's status, result and progress agree with what its handlers did;
 * - a second group received every retained message once;
 * - the client library violated none of its invariants.
 *
 * A round with a seek during deliveries checks little more than that every message is accounted for.
 */
export function checkRound(history: History, terms: Terms): readonly Violation[] {
  const lives = Array.from(history.due.values(), (message) => lifeOf(message, history))
  const violations = [
    ...checkOnlyDue(history),
    ...checkFinished(
      lives.filter(({ message }) => !history.isCancelled(message.id)),
      history,
    ),
    ...checkRoundJobs(history, terms),
  ]
  if (history.rewoundAt !== undefined) return violations
  return [
    ...violations,
    ...lives.flatMap((life) => [
      ...checkAttempts(life, terms),
      ...checkDeath(life, terms),
      ...checkIsolation(life, terms),
    ]),
    ...checkOrder(lives, terms),
    ...checkLastAttemptsAlone(history),
    ...checkLiveness(history, terms),
  ]
}

function lifeOf(message: StoredMessage, history: History): Life {
  const { attempts, deliveries, deadLetters } = history
  const isOwn = ({ id }: { readonly id: number }): boolean => id === message.id
  const lost = deliveries.filter((delivery) => isOwn(delivery) && isLost(delivery))
  return {
    message,
    attempts: attempts.filter(isOwn),
    deliveries: deliveries.filter(isOwn),
    lostCounts: new Set(lost.map(({ deliveryCount }) => deliveryCount)),
    deaths: deadLetters.filter(isOwn).map(({ deliveries: count }) => count),
    deadSeenAt: deadLetters.find(isOwn)?.seenAt,
    isDeleted: history.isDeleted(message.id),
  }
}

function* checkOnlyDue({ attempts, deadLetters, due }: History): Iterable<Violation> {
  for (const id of new Set([...attempts, ...deadLetters].map((seen) => seen.id)))
    if (!due.has(id))
      yield { check: 'not-due', detail: `message ${id} was filtered, or finished in an earlier round` }
}

/** Every message was handled, dead-lettered, or deleted and reported as skipped. */
function* checkFinished(
  lives: readonly Life[],
  { starts, skipped, rewoundAt = 0 }: History,
): Iterable<Violation> {
  const isHandled = ({ outcome, startedAt }: Attempt): boolean =>
    outcome === 'succeeded' && startedAt >= rewoundAt
  const unfinished = lives.filter(({ attempts, deaths }) => deaths.length === 0 && !attempts.some(isHandled))
  for (const life of unfinished)
    if (!life.isDeleted) yield violation('unfinished', life, 'was neither handled nor dead-lettered')
  for (const [partition, start] of starts) {
    const deleted = unfinished.filter((life) => life.message.partition === partition && life.isDeleted)
    const reported = skipped.get(partition) ?? 0
    if (reported < deleted.length || (start === 0 && reported > 0)) {
      const detail = `${partition} starts at ${start}, and ${reported} were reported as skipped; deleted unfinished: `
      yield { check: 'skipped', detail: detail + deleted.map(describe).join('; ') }
    }
  }
}

/** The delivery count goes up by one for each attempt, and for nothing else but a lease that a fault let expire. */
function* checkAttempts(life: Life, { maxDeliveries }: Terms): Iterable<Violation> {
  const { attempts, lostCounts, deaths } = life
  const counted = attempts.filter(({ outcome }) => outcome !== 'released')
  const highest = Math.max(0, ...deaths, ...counted.map(({ deliveryCount }) => deliveryCount))
  for (let count = 1; count <= highest; count++) {
    const runs = counted.filter(({ deliveryCount }) => deliveryCount === count).length
    if (runs === 0 && !lostCounts.has(count))
      yield violation('untried-attempt', life, `used up attempt ${count}, which no code saw`)
    // A last attempt that was not isolated is repeated if its lease expires.
    const isRepeatable = count > 1 && maxDeliveries.includes(count) && lostCounts.has(count)
    if (runs > (isRepeatable ? 2 : 1))
      yield violation('uncounted-attempt', life, `ran ${runs} times as attempt ${count}`)
  }
  if (highest > Math.max(...maxDeliveries))
    yield violation('too-many-attempts', life, 'exceeded maxDeliveries')
  for (const [i, attempt] of attempts.entries()) {
    if (lostCounts.has(attempt.deliveryCount)) continue
    const isFollowed = i < attempts.length - 1
    if (attempt.outcome === 'succeeded' && (isFollowed || deaths.length > 0))
      yield violation('after-success', life, 'was redelivered or dead-lettered after its acknowledgement')
    if (
      attempt.wasPostponed === true &&
      isFollowed &&
      attempts[i + 1]!.startedAt < attempt.startedAt + DELAY_MS_MAX / 2
    )
      yield violation('postponed', life, 'was redelivered before its delay had passed')
    if (attempt.outcome === 'unrecoverable' && isFollowed)
      yield violation('after-unrecoverable', life, 'was redelivered after an UnrecoverableError')
  }
}

function* checkDeath(life: Life, { maxDeliveries }: Terms): Iterable<Violation> {
  const [deliveries, ...others] = life.deaths
  if (deliveries === undefined) return
  if (others.length > 0) yield violation('dead-twice', life, 'has several dead letters')
  // An expired last attempt is not repeated if the limit was lowered meanwhile.
  const highest =
    maxDeliveries.length > 1 && life.lostCounts.has(deliveries + 1) ? deliveries + 1 : deliveries
  if (life.attempts.some(({ deliveryCount, outcome }) => outcome !== 'released' && deliveryCount > highest))
    yield violation('dead-count', life, 'had more attempts than its dead letter states')
  const wasRejected = life.attempts.some(({ outcome }) => outcome === 'unrecoverable')
  if (!wasRejected && deliveries < Math.min(...maxDeliveries))
    yield violation('dead-early', life, 'was dead-lettered with attempts left')
}

/** With an order by key or partition, a message starts only when the earlier ones of its lane have had their last attempt. */
function* checkOrder(lives: readonly Life[], { order, blocks }: Terms): Iterable<Violation> {
  if (order !== 'key' && order !== 'partition') return
  const latestOfLane = new Map<string, { readonly life: Life; readonly endedAt: number }>()
  for (const life of lives.toSorted((a, b) => a.message.offset - b.message.offset)) {
    const lane = life.message[order]
    // A worker that has lost a lease may not know it yet.
    const attempts = life.attempts.filter(({ deliveryCount }) => !life.lostCounts.has(deliveryCount))
    const last = attempts.at(-1)
    if (lane === undefined || last === undefined) continue
    const earlier = latestOfLane.get(lane)
    if (earlier !== undefined && attempts[0]!.startedAt < earlier.endedAt)
      yield violation('order', life, `overtook ${describe(earlier.life)}`)
    const finishedAt = last.outcome === 'succeeded' ? last.endedAt : last.startedAt
    // A dead letter blocks its lane until the operator discards it, or until retention deletes the message.
    const blockedUntil = blocks && !life.isDeleted ? life.deadSeenAt : undefined
    latestOfLane.set(lane, { life, endedAt: blockedUntil ?? finishedAt })
  }
}

/** A message is isolated only after an expired lease, and a crash dead-letters only an isolated message. */
function* checkIsolation(life: Life, { maxDeliveries }: Terms): Iterable<Violation> {
  const [max, ...others] = new Set(maxDeliveries)
  if (max === 1 || others.length > 0) return
  const wasIsolated = life.deliveries.some(({ isIsolated }) => isIsolated)
  if (wasIsolated && life.lostCounts.size === 0)
    yield violation('needless-isolation', life, 'was isolated although no lease expired')
  const wasNacked = life.deliveries.some((one) => one.wasNacked && one.deliveryCount === life.deaths[0])
  if (life.deaths.length > 0 && !wasIsolated && !wasNacked)
    yield violation('crash-victim', life, 'was dead-lettered without a nack or an isolated attempt')
}

/** An isolated attempt runs beside no other message. */
function* checkLastAttemptsAlone({ attempts, deliveries }: History): Iterable<Violation> {
  // After a stall, an attempt may belong to an older delivery than the one that the relay saw last.
  const stalled = new Set(deliveries.filter(({ wasStalled }) => wasStalled).map(({ id }) => id))
  for (const last of attempts.filter(({ id, isIsolated }) => isIsolated && !stalled.has(id))) {
    const other = attempts.find(
      (one) =>
        one !== last &&
        one.worker === last.worker &&
        one.startedAt < last.endedAt &&
        last.startedAt < one.endedAt,
    )
    if (other !== undefined)
      yield {
        check: 'last-attempt-alone',
        detail: `the last attempt of message ${last.id} ran beside message ${other.id}`,
      }
  }
}

function violation(check: string, life: Life, what: string): Violation {
  return { check, detail: `${describe(life)} ${what}` }
}

function describe({ message, attempts, lostCounts, deaths }: Life): string {
  const facts = [
    `${message.partition}:${message.offset}`,
    ...attempts.map(
      ({ deliveryCount, outcome, worker }) => `#${deliveryCount} ${outcome} in worker ${worker}`,
    ),
    ...Array.from(lostCounts, (count) => `#${count} exposed to a fault`),
    ...deaths.map((count) => `dead after ${count}`),
  ]
  return `message ${message.id} (${facts.join(', ')})`
}
