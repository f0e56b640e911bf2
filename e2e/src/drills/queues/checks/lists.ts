import { Finding } from '../../swarm/journal.js'
import type { Observation } from '../observation.js'
import type { QueueRun } from '../run.js'
import { jobFinding } from './job-finding.js'
import { isPastRetention } from './retention.js'

/** `jobs()`, `countJobs()` and `status()` agree on the jobs that did not change during the observation. */
export function checkLists(run: QueueRun, { service, states, counts, lists }: Observation): void {
  const [before, after] = lists
  let hasChanged = false
  for (const [track, state] of states) {
    const { name, receipt } = track.job
    const listed = before.get(name)
    // A status can outlast its message, which a list needs.
    const isDeleted = listed === undefined && isPastRetention(run, track, state)
    if (isDeleted || listed?.state !== after.get(name)?.state) hasChanged = true
    else if ((listed?.state ?? 'unknown') !== state)
      throw jobFinding('list-differs', track, `it is ${state}, but listed as ${listed?.state ?? 'absent'}`)
    else if (listed !== undefined && listed.receiptId !== receipt!.id)
      throw jobFinding('id-wrong', track, `its id is ${receipt!.id}, but it is listed as ${listed.receiptId}`)
  }
  if (hasChanged) return
  for (const [state, { count, accuracy }] of Object.entries(counts)) {
    const found = [...states.values()].filter(
      (one) => (one === 'cancelling' ? 'active' : one) === state,
    ).length
    if (accuracy === 'exact' ? count !== found : accuracy === 'at_least' && count > found)
      throw new Finding(
        'count-differs',
        {},
        `${service.group} has ${found} ${state} jobs, but counts ${count} (${accuracy})`,
      )
  }
}
