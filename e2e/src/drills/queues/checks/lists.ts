import { Finding } from '../../swarm/journal.js'
import type { Observation } from '../observation.js'
import type { QueueRun } from '../run.js'
import { jobFinding } from './job-finding.js'
import { isPastRetention } from './retention.js'

/** `jobs()`, `countJobs()` and `status()` agree on the jobs that did not change during the observation, and every count is exact. */
export function checkLists(run: QueueRun, { service, states, counts, lists, stableJobs }: Observation): void {
  const [before, after] = lists
  for (const [track, state] of states) {
    const { name, receipt } = track.job
    const listed = before.get(name)
    // A status can outlast its message, which a list needs.
    const isDeleted = listed === undefined && isPastRetention(run, track, state)
    if (isDeleted || listed?.state !== after.get(name)?.state) continue
    if ((listed?.state ?? 'unknown') !== state)
      throw jobFinding('list-differs', track, `it is ${state}, but listed as ${listed?.state ?? 'absent'}`)
    if (listed !== undefined && listed.receiptId !== receipt!.id)
      throw jobFinding('id-wrong', track, `its id is ${receipt!.id}, but it is listed as ${listed.receiptId}`)
  }
  if (stableJobs === undefined) return
  for (const [state, { count, accuracy }] of Object.entries(counts)) {
    const found = stableJobs.filter(
      (job) => (job.state === 'cancelling' ? 'active' : job.state) === state,
    ).length
    if (accuracy !== 'exact' || count !== found)
      throw new Finding(
        'count-differs',
        {},
        `${service.group} has ${found} ${state} jobs, but counts ${count} (${accuracy})`,
      )
  }
}
