import { useState } from 'preact/hooks'
import type { Broker, ClusterOverview, Plan } from '../responses.js'
import { request } from '../api.js'
import { Action } from '../parts/action.js'
import { BrokerTable, isAlive } from '../parts/broker-table.js'
import { Chart } from '../parts/chart.js'
import { Failure } from '../parts/failure.js'
import { Problems, problemsOf } from '../parts/problems.js'
import { Allowed } from '../permissions.js'
import { count, counted, duration, rate } from '../text.js'
import { useResponse } from '../use-response.js'

const EVERY_MS = 3000
const PROBLEMS_SHOWN = 8

export function Overview() {
  const overview = useResponse<ClusterOverview>('overview', EVERY_MS)
  const { data, failure, reload } = useResponse<{ readonly brokers: readonly Broker[] }>('brokers', EVERY_MS)
  const brokers = data?.brokers ?? []
  const aliveCount = brokers.filter(isAlive).length
  const isCurrent = data !== undefined && (overview.failure ?? failure) === undefined
  const failing = problemsOf(overview.data).filter(({ severity }) => severity === 'error')
  const failingCount = new Set(failing.flatMap(({ broker_id }) => broker_id ?? [])).size
  const summary = brokersText(brokers.length, aliveCount, failingCount)
  return (
    <>
      <h1>Overview</h1>
      <Failure failure={overview.failure ?? failure} />
      {overview.data === undefined ? null : (
        <>
          <Health overview={overview.data} isCurrent={isCurrent} />
          <Traffic overview={overview.data} />
        </>
      )}
      {data === undefined ? null : (
        <>
          <h2>Brokers</h2>
          <BrokerTable caption={summary} brokers={brokers} onChange={reload} />
          <PlanOfMoves />
        </>
      )}
    </>
  )
}

function Health({
  overview,
  isCurrent,
}: {
  readonly overview: ClusterOverview
  readonly isCurrent: boolean
}) {
  const [isExpanded, setExpanded] = useState(false)
  const { problems, problem_count: total, incomplete, verdict, unchecked } = overview
  const shown = isExpanded ? problems : problems.slice(0, PROBLEMS_SHOWN)
  return (
    <section class="health">
      <p>
        <a href="#/topics">{counted(overview.topic_count, 'topic')}</a> ·{' '}
        {counted(overview.partition_count, 'partition')} ·{' '}
        <a href="#/groups">{counted(overview.group_topic_count, 'consumer group')}</a>
      </p>
      {total > 0 ? <h2>{counted(total, 'problem')}</h2> : null}
      {verdict === 'healthy' && isCurrent ? <p class="all-clear">No problems found.</p> : null}
      {incomplete === true ? <p role="status">Problems may be missing. {unchecked.join(' ')}</p> : null}
      <Problems problems={shown} />
      {shown.length < problems.length ? (
        <button type="button" onClick={() => setExpanded(true)}>
          Show {problems.length - shown.length} more
        </button>
      ) : null}
    </section>
  )
}

function Traffic({ overview: { history } }: { readonly overview: ClusterOverview }) {
  return (
    <section>
      <h2>Last hour</h2>
      <div class="charts">
        <Chart
          title="Throughput"
          unit="msg/s"
          lines={[
            { name: 'Published', valueOf: ({ publish_rate }) => publish_rate },
            { name: 'Consumed', valueOf: ({ consume_rate }) => consume_rate },
          ]}
          samples={history}
          format={rate}
        />
        <Chart
          title="Consumer lag"
          unit="messages"
          lines={[{ name: 'All groups', valueOf: ({ lag }) => lag }]}
          samples={history}
          format={count}
        />
      </div>
    </section>
  )
}

function brokersText(total: number, aliveCount: number, failingCount: number): string {
  const brokers = counted(total, 'broker')
  if (aliveCount < total) return `${aliveCount} of ${brokers} alive`
  return failingCount > 0 ? `${brokers}, ${failingCount} with errors` : `${brokers}, all alive`
}

function PlanOfMoves() {
  const { data: plan, failure, reload } = useResponse<Plan>('rebalance', 5000)
  const { waiting = 0, moving = 0 } = plan?.moves_by_state ?? {}
  const done = (plan?.moves_total ?? 0) - waiting - moving
  const change = (method: 'POST' | 'DELETE') => async (): Promise<string> => {
    const { message } = await request<{ readonly message: string }>(
      method,
      'rebalance',
      method === 'POST' ? {} : undefined,
    )
    reload()
    return message
  }
  return (
    <section>
      <h2>Rebalancing</h2>
      {failure?.code === 'PLAN_NOT_FOUND' ? (
        <p class="nothing">No rebalance has run yet.</p>
      ) : (
        <Failure failure={failure} />
      )}
      {plan === undefined ? null : (
        <p>
          Rebalance {plan.rebalance_id} ({plan.reason}) is {plan.state}: {count(done)} of{' '}
          {counted(plan.moves_total, 'replica move has', 'replica moves have')} ended.
          {plan.expected_ms > 0 ? ` Time remaining: about ${duration(plan.expected_ms)}.` : ''}{' '}
          <progress value={done} max={Math.max(plan.moves_total, 1)} aria-label="Rebalance progress" />
        </p>
      )}
      {plan?.state === 'running' ? (
        <Allowed to="cancelRebalance">
          <Action
            label="Cancel rebalance"
            question={<p>Cancel the rebalance? Replica moves in progress are rolled back.</p>}
            run={change('DELETE')}
          />
        </Allowed>
      ) : (
        <Allowed to="rebalance">
          <Action
            label="Rebalance"
            question={<p>Spread replicas and partition leaders evenly across the brokers?</p>}
            run={change('POST')}
          />
        </Allowed>
      )}
    </section>
  )
}
