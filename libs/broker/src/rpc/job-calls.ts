import type { FindLettersRequest, FoundLetter } from '@sluice/contracts'
import type { RpcCaller } from '@sluice/rpc'
import { mayFileAhead, PriorityFiling } from '../delivery/filing/priority-filing.js'
import { confirmAll } from '../delivery/groups/consumer-state.js'
import { endBackoffs } from '../jobs/backoff-promotion.js'
import type { DeliveryParts } from '../jobs/delivery-ranks.js'
import { readDiscardCalls } from '../jobs/discard-calls.js'
import { JobTakeover } from '../jobs/job-takeover.js'
import { findOriginals } from '../jobs/original-jobs.js'
import { PartitionJobs } from '../jobs/partition-jobs.js'
import { readTally } from '../jobs/retry-tallies.js'
import { type CallParts, handlers, leaderOf, reading, readingState } from './call-parts.js'
import { leaseParts, termsOf, withBoundedWait } from './lease-calls.js'

export const JOB_HANDLERS = handlers({
  async TAKE_OVER_JOBS(parts, { raftGroupId, request }) {
    const leader = leaderOf(parts, raftGroupId)
    const matcher = parts.fetches.filters.of(leader, request.consumerId)?.matcher
    const takeover = new JobTakeover(leader, parts.fetches.reader, request, matcher)
    const { state } = parts.metadata
    // Until this broker knows of the takeover, it would deliver or reopen a job that has already been passed.
    if (
      state.consumer(request.consumerId) === undefined ||
      state.consumer(request.predecessorId)?.isPaused !== true
    )
      return 'running'
    await reading(() => parts.failures.prepareTakeover(leader, request.predecessorId))
    return reading(() => takeover.step())
  },
  JOB_STATUS(parts, { raftGroupId, request: given }) {
    if (given.findsOriginals === true) {
      const leader = leaderOf(parts, raftGroupId)
      return readingState(parts, leader.replica, () => findOriginals(leader, parts.fetches.reader, given))
    }
    // The jobs of a deleted group wait for the next one, also before the partition has removed its state.
    const isDeleted = given.consumerId !== undefined && parts.fetches.filters.wasDeleted(given.consumerId)
    const request = withBoundedWait(isDeleted ? { ...given, consumerId: undefined } : given)
    return withJobs(parts, { raftGroupId, request }, (jobs) => jobs.status(request))
  },
  CANCEL_JOB: (parts, call) => withJobs(parts, call, (jobs) => jobs.cancel(call.request)),
  RETRY_JOB: (parts, call) =>
    withJobs(parts, call, (jobs) =>
      jobs.retry(call.request, termsOf(parts, call.raftGroupId, call.request.consumerId)),
    ),
  DISCARD_COMPLETED: (parts, call) => withJobs(parts, call, (jobs) => jobs.discardCompleted(call.request)),
  DISCARD_CALLS: (parts, { raftGroupId, request }) => readDiscardCalls(leaderOf(parts, raftGroupId), request),
  END_BACKOFFS(parts, { raftGroupId, request }) {
    const leader = leaderOf(parts, raftGroupId)
    return readingState(parts, leader.replica, () => endBackoffs(leader, request))
  },
  // Only 0.10.0 sends this. Remove it in the release after 0.11.0.
  LIST_JOBS: (parts, call, caller) =>
    withJobs(parts, call, (jobs) => jobs.list({ ...call.request, states: [call.request.state] }), caller),
  // Only 0.10.0 sends this. Remove it in the release after 0.11.0.
  SCAN_JOBS: (parts, call, caller) => withJobs(parts, call, (jobs) => jobs.list(call.request), caller),
  SEARCH_JOBS: (parts, call, caller) => withJobs(parts, call, (jobs) => jobs.list(call.request), caller),
  RANK_JOBS: (parts, call, caller) => withJobs(parts, call, (jobs) => jobs.rank(call.request), caller),
  RANK_WAITING_JOBS: (parts, call, caller) =>
    withJobs(parts, call, (jobs) => jobs.rankWaiting(call.request, deliveryOf(parts, call)), caller),
  COUNT_JOBS: (parts, call, caller) => withJobs(parts, call, (jobs) => jobs.count(call.request), caller),
  COUNT_PRIORITIES: (parts, call, caller) =>
    withJobs(parts, call, (jobs) => jobs.countPriorities(call.request, deliveryOf(parts, call)), caller),
  COUNT_LEFT_JOBS: (parts, call, caller) =>
    withJobs(parts, call, (jobs) => jobs.countLeft(call.request), caller),
  // Only 0.10.0 sends this. Remove it in the release after 0.11.0.
  CANCEL_KEY_JOBS: (parts, call) => withJobs(parts, call, (jobs) => jobs.cancelKey(call.request)),
  CANCEL_JOB_RANGE: (parts, call) => withJobs(parts, call, (jobs) => jobs.cancelRange(call.request)),
  async JOBS_END(parts, { raftGroupId }) {
    const leader = leaderOf(parts, raftGroupId)
    await confirmAll(leader)
    return leader.replica.nextOffset
  },
  RESOLVE_FAILURES(parts, { raftGroupId, request }) {
    const terms = termsOf(parts, raftGroupId, request.consumerId)
    const leader = leaderOf(parts, raftGroupId)
    return readingState(parts, leader.replica, () => parts.failures.resolve(leader, request, terms))
  },
  FIND_LETTERS: (parts, { raftGroupId, request }) => lettersOf(parts, raftGroupId, request),
  RETRY_TALLY: (parts, { raftGroupId, request }) => readTally(leaderOf(parts, raftGroupId), request),
})

function deliveryOf(
  parts: CallParts,
  {
    raftGroupId,
    request: { consumerId },
  }: { readonly raftGroupId: number; readonly request: { readonly consumerId: number } },
): DeliveryParts {
  const filing = mayFileAhead(parts.metadata.state, consumerId)
    ? new PriorityFiling(leaderOf(parts, raftGroupId), parts.fetches, consumerId)
    : undefined
  return { terms: termsOf(parts, raftGroupId, consumerId), filing }
}

function lettersOf(
  parts: CallParts,
  raftGroupId: number,
  request: FindLettersRequest,
): Promise<readonly (FoundLetter | null)[]> {
  const terms = termsOf(parts, raftGroupId, request.consumerId)
  return reading(() => parts.failures.lettersOf(leaderOf(parts, raftGroupId), request, terms))
}

async function withJobs<Result>(
  parts: CallParts,
  {
    raftGroupId,
    request: { consumerId, ignoresFilter },
  }: {
    readonly raftGroupId: number
    readonly request: {
      readonly consumerId?: number | undefined
      readonly ignoresFilter?: boolean | undefined
    }
  },
  use: (jobs: PartitionJobs) => Promise<Result>,
  caller?: RpcCaller,
): Promise<Result> {
  const { filters } = parts.fetches
  const leader = leaderOf(parts, raftGroupId)
  // Without the filter, the messages that the consumer has skipped would look completed.
  const asker = consumerId === undefined ? undefined : { consumerId, isFiltered: true }
  const refreshing = asker && filters.refresh(asker)
  if (refreshing !== undefined) await refreshing
  const matcher = asker && filters.required(leader, asker)?.matcher
  return readingState(parts, leader.replica, () =>
    use(new PartitionJobs(leader, leaseParts(parts), ignoresFilter === true ? undefined : matcher, caller)),
  )
}
