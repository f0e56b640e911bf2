import type { ResolvedFailure, ResolveFailuresRequest } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { messageHeaders } from '../leases/dead-letter-headers.js'
import { storeMoved } from '../leases/message-mover.js'
import type { Letter } from './dead-letter-log.js'
import { claimLetters } from './letter-claims.js'
import type { RedriveParts } from './redrive-parts.js'
import { type Original, type RedriveRouter, type Route, skip } from './redrive-router.js'

/**
 * Makes each dead letter's job available to its group again, or publishes a copy, as its route says. Afterwards, the
 * dead letters that were not skipped may be removed.
 * @returns the routes taken, which differ from the plan where a job's state or another request's claim forbids it
 */
export async function redeliver(
  parts: RedriveParts,
  router: RedriveRouter,
  planned: readonly Route[],
): Promise<readonly Route[]> {
  const reopened = planned.flatMap((route) => (route.kind === 'reopen' ? [route.original] : []))
  const outcomes = await resolveOriginals(parts, 'redrive', reopened)
  const routes = planned.map((route) => {
    const outcome = route.kind === 'reopen' ? outcomes.get(route.original) : 'done'
    if (outcome === 'done' || outcome === 'stale') return route
    if (outcome === 'deleted') return router.routeWithoutOriginal(route.letter)
    return (
      withheld(route.letter, outcome) ??
      skip(
        route.letter,
        'OVERLOADED',
        'belongs to a group with too many unfinished messages. Retry when the group has caught up.',
      )
    )
  })
  return republish(parts, router, routes)
}

/** Returns the route of a dead letter whose job must not be redelivered, or else `undefined`. */
function withheld(letter: Letter, outcome: ResolvedFailure | undefined): Route | undefined {
  if (outcome === 'discarded') return { letter, kind: 'remove' }
  // `dropped` means that the leader has removed the job's failed outcome, because it found no dead letter. The dead
  // letter is skipped rather than removed, because if it is stored after all, it restores that outcome.
  if (outcome === 'dropped')
    return skip(letter, 'OFFSET_OUT_OF_RANGE', 'was deleted, and its job is no longer failed.')
  // A seek is already replaying the job. Its dead letter stays, because another seek can still skip the job, which then
  // needs the dead letter.
  if (outcome === 'replayed')
    return skip(
      letter,
      'INVALID_REQUEST',
      'needs no redrive, because a seek is already replaying its job. It is removed when the job has run.',
    )
  return undefined
}

/**
 * Publishes the copies of the `republish` routes, and returns the routes taken. It first records on each job that a
 * redrive has claimed it, so that a concurrent discard and the copy cannot both succeed.
 */
async function republish(
  parts: RedriveParts,
  router: RedriveRouter,
  routes: readonly Route[],
): Promise<readonly Route[]> {
  const originals = routes.map((route) =>
    route.kind === 'republish' ? router.originalOf(route.letter) : undefined,
  )
  const outcomes = await resolveOriginals(
    parts,
    'claim',
    originals.filter((original) => original !== undefined),
  )
  // Each dead letter is claimed in the metadata too, because the claim on its job is lost if the job's group is
  // deleted.
  const copied = routes.flatMap(({ kind, letter }, i) =>
    kind === 'republish' && (originals[i] === undefined || outcomes.get(originals[i]) === 'done')
      ? letter
      : [],
  )
  const denials = await claimLetters(parts, copied, 'republish')
  const taken: Route[] = []
  for (const [i, route] of routes.entries()) {
    const denial = originals[i] === undefined ? denials.get(route.letter) : undefined
    if (denial === 'lost') taken.push({ letter: route.letter, kind: 'remove' })
    else if (denial === 'contested')
      taken.push(
        skip(
          route.letter,
          'OFFSET_OUT_OF_RANGE',
          'is being moved to a new offset by another redrive. Redrive the whole topic again.',
        ),
      )
    else if (route.kind !== 'republish') taken.push(route)
    else taken.push(await publishCopy(parts, route, originals[i], outcomes))
  }
  // The failed jobs that were copied stop blocking their keys or partitions (`onDeadLetter: 'block'`). Otherwise each
  // copy would wait for its original forever.
  const replaced = originals.filter((_, i) => taken[i]!.kind === 'republish')
  await resolveOriginals(
    parts,
    'unblock',
    replaced.filter((original) => original !== undefined),
  )
  return taken
}

/**
 * Publishes the copy of one dead letter unless its job's state forbids that, and returns the route taken. A stale dead
 * letter is not republished, because its job has already been reopened.
 */
async function publishCopy(
  parts: RedriveParts,
  route: Extract<Route, { kind: 'republish' }>,
  original: Original | undefined,
  outcomes: ReadonlyMap<Original, ResolvedFailure>,
): Promise<Route> {
  const { letter, target } = route
  const outcome = original && outcomes.get(original)
  if (outcome === 'stale') return { letter, kind: 'reopen', original: original! }
  const other = withheld(letter, outcome)
  if (other !== undefined) return other
  const { timestamp, key, value, offset } = letter.record
  await storeMoved(parts, {
    source: { raftGroupId: letter.partition.groupId, offset },
    mover: 'redrive',
    target: target.groupId,
    record: { timestamp, key, value, headers: messageHeaders(letter.record) },
  })
  return route
}

/**
 * Removes the failed outcomes of jobs whose dead letters are gone. If that fails, their leaders do so within seconds.
 */
export async function dropFailures(parts: RedriveParts, originals: readonly Original[]): Promise<void> {
  try {
    await resolveOriginals(parts, 'drop', originals)
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error
  }
}

/**
 * Applies an action to the failed jobs of dead letters, and returns the outcome for each. It sends one request per
 * consumer and partition.
 */
export async function resolveOriginals(
  parts: RedriveParts,
  action: ResolveFailuresRequest['action'],
  originals: readonly Original[],
): Promise<ReadonlyMap<Original, ResolvedFailure>> {
  const requests = new Map<string, Original[]>()
  for (const original of originals) {
    const key = `${original.raftGroupId}/${original.consumerId}`
    if (!requests.has(key)) requests.set(key, [])
    requests.get(key)!.push(original)
  }
  const outcomes = new Map<Original, ResolvedFailure>()
  for (const batch of requests.values()) {
    const { raftGroupId, consumerId } = batch[0]!
    const letters = batch.map(({ offset, attemptAt, timestamp }) => ({
      offset,
      attemptAt,
      ...(timestamp !== undefined && { timestamp }),
    }))
    const request = { consumerId, action, letters, reportsReplays: true, reportsEndings: true }
    const results = await parts.leaseClient.resolveFailures(raftGroupId, request, parts)
    for (const [i, original] of batch.entries()) outcomes.set(original, results[i]!)
  }
  return outcomes
}
