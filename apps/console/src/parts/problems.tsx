import { at } from '../api.js'
import { jobsLink } from '../jobs/job-place.js'
import { useMay } from '../permissions.js'
import type { ClusterOverview, Problem } from '../responses.js'
import { count } from '../text.js'

/** One topic or broker can have several problems of these kinds. */
const KEYED_BY_SUMMARY: readonly Problem['kind'][] = ['limit_usage', 'replicas_differ', 'transaction_open']

/** Lists problems. Each links to the page that shows its cause, unless that is the current page. */
export function Problems({ problems }: { readonly problems: readonly Problem[] }) {
  const may = useMay()
  if (problems.length === 0) return null
  const failedIn = ({ failed_in: groups = [] }: Problem) =>
    groups.filter(({ topic }) => may('listJobs', topic))
  const linkOf = (problem: Problem): string => {
    const [first] = failedIn(problem)
    return first === undefined ? `#/${causeOf(problem)}` : jobsLink(first, 'failed')
  }
  return (
    <ul class="problems" aria-label="Problems">
      {problems.map((problem) => {
        const { kind, severity, summary, detail, topic = '', instances } = problem
        const cause = linkOf(problem)
        const groups = failedIn(problem)
        return (
          <li
            key={`${kind} ${severity} ${cause} ${KEYED_BY_SUMMARY.includes(kind) ? summary : topic}`}
            class={severity}
          >
            <span class="severity">{severity}</span>
            <div>
              <strong>
                {cause === location.hash || instances !== undefined ? summary : <a href={cause}>{summary}</a>}
              </strong>
              <p>{detail}</p>
              {groups.length > 1 && (
                <p>
                  Failed jobs:{' '}
                  {groups.map((place, i) => (
                    <>
                      {i > 0 && ' · '}
                      <a href={jobsLink(place, 'failed')}>
                        {place.group} in {place.topic}
                      </a>
                    </>
                  ))}
                </p>
              )}
              {instances === undefined ? null : (
                <details>
                  <summary>
                    Show {instances.length} of {count(problem.count ?? 0)}
                  </summary>
                  {instances.map((instance) => (
                    <p>
                      <a href={linkOf({ kind, severity, ...instance })}>{instance.summary}</a>
                    </p>
                  ))}
                </details>
              )}
            </div>
          </li>
        )
      })}
    </ul>
  )
}

/** Returns the overview's problems, with each combined row replaced by its instances. */
export function problemsOf(overview: ClusterOverview | undefined): readonly Problem[] {
  return (overview?.problems ?? []).flatMap(
    (row) =>
      row.instances?.map((instance) => ({ kind: row.kind, severity: row.severity, ...instance })) ?? [row],
  )
}

function causeOf({ kind, broker_id: broker, group, topic }: Problem): string {
  if (kind === 'idle_groups') return 'groups'
  if (kind === 'transaction_open') return 'transactions'
  if (kind === 'versions_differ') return 'brokers'
  if (broker !== undefined) return `brokers/${broker}`
  if (group !== undefined) return at('groups', group)
  return topic === undefined ? 'partitions' : at('topics', topic)
}
