import { Failure } from '../parts/failure.js'
import { Problems } from '../parts/problems.js'
import { UnhealthyPartitions } from '../parts/unhealthy-partitions.js'
import type { ClusterOverview } from '../responses.js'
import { useResponse } from '../use-response.js'

const KINDS: ReadonlySet<string> = new Set([
  'link_broken',
  'broker_down',
  'no_leader',
  'under_replicated',
  'missing_replicas',
])

export function Partitions() {
  const { data, failure } = useResponse<ClusterOverview>('overview', 5000)
  return (
    <>
      <nav aria-label="Breadcrumb">
        <a href="#/">Overview</a> ›
      </nav>
      <h1>Unhealthy partitions</h1>
      <Failure failure={failure} />
      {data === undefined ? null : (
        <>
          <Problems problems={data.problems.filter(({ kind }) => KINDS.has(kind))} />
          <UnhealthyPartitions
            partitions={data.unhealthy_partitions}
            nothing="Every partition has a leader and can reach its replicas."
          />
        </>
      )}
    </>
  )
}
