import type { Broker, Plan } from '../responses.js'
import { request } from '../api.js'
import { Action } from '../parts/action.js'
import { Failure } from '../parts/failure.js'
import { RateLine } from '../parts/rate-line.js'
import { type Column, Table } from '../parts/table.js'
import { bytes, count } from '../text.js'
import { useResponse } from '../use-response.js'
import { useRate } from '../use-rate.js'

const EVERY_MS = 2000

export function Overview() {
  const { data, at, failure, reload } = useResponse<{ readonly brokers: readonly Broker[] }>(
    'brokers',
    EVERY_MS,
  )
  const brokers = data?.brokers ?? []
  const responding = brokers.filter(({ appended }) => appended !== null)
  const total = responding.reduce((sum, { appended }) => sum + (appended ?? 0), 0)
  // The total is incomplete unless every broker has responded.
  const isWhole = data !== undefined && responding.length === brokers.length
  const rates = useRate(isWhole ? total : undefined, at)
  const awayCount = brokers.filter(({ status }) => status === 'dead').length
  const led = brokers.reduce((sum, { leads }) => sum + (leads ?? 0), 0)
  return (
    <>
      <h1>Cluster</h1>
      <Failure failure={failure} />
      {brokers.map((broker) => (
        <StalledFlush key={broker.broker_id} broker={broker} />
      ))}
      {data === undefined ? null : (
        <>
          <ul class="figures">
            <li class={awayCount > 0 ? 'alarm' : ''}>
              <strong>{brokers.length - awayCount}</strong>
              {awayCount === 0 ? ' brokers, all alive' : ` of ${brokers.length} brokers alive`}
            </li>
            <li>
              <strong>{count(led)}</strong> partitions with a leader
            </li>
            <li>
              <strong>{count(total)}</strong> messages published
            </li>
            <li class="rate">
              <span>
                <strong>{count(rates.at(-1) ?? null)}</strong> msg/s published
              </span>
              <RateLine values={rates} label="Publish throughput over the last few minutes" />
            </li>
          </ul>
          <Table
            caption="Brokers"
            columns={brokerColumns(reload)}
            rows={brokers}
            keyOf={({ broker_id }) => broker_id}
            isAlarm={({ status, flush_stall }) => status === 'dead' || flush_stall !== undefined}
            nothing="No brokers."
          />
          <PlanOfMoves />
        </>
      )}
    </>
  )
}

function StalledFlush({ broker: { broker_id, flush_stall: stall } }: { readonly broker: Broker }) {
  if (stall === undefined) return null
  const subject = stall.partitions.length === 0 ? '' : `${stall.partitions.join(', ')} `
  return (
    <p class="failure" role="alert">
      Broker {broker_id} has been unable to write {subject}to its database for{' '}
      {count(Math.round(stall.duration_ms / 1000))} s: {stall.reason}
    </p>
  )
}

function brokerColumns(reload: () => void): readonly Column<Broker>[] {
  return [
    { name: 'Broker', cell: ({ broker_id }) => broker_id },
    { name: 'Address', cell: ({ host, port }) => `${host}:${port}` },
    { name: 'Rack', cell: ({ rack }) => rack },
    { name: 'State', cell: ({ status, state }) => (status === 'dead' ? `dead, ${state}` : state) },
    { name: 'Partitions led', isNumber: true, cell: ({ leads }) => count(leads) },
    { name: 'Replicas', isNumber: true, cell: ({ replicas }) => count(replicas) },
    { name: 'Replica lag', isNumber: true, cell: ({ lag }) => count(lag) },
    { name: 'Disk free', isNumber: true, cell: ({ disk }) => (disk === null ? '–' : bytes(disk.free_bytes)) },
    { name: 'Version', cell: ({ version }) => version ?? '–' },
    {
      name: 'Maintenance',
      cell: ({ broker_id: id, state }) => {
        const isOn = state === 'maintenance'
        return (
          <Action
            label={isOn ? 'Disable' : 'Enable'}
            question={
              <p>
                {isOn
                  ? `Take broker ${id} out of maintenance mode? It can then lead partitions again.`
                  : `Put broker ${id} in maintenance mode? It transfers leadership of its partitions to other brokers and receives no new replicas. You can then stop it.`}
              </p>
            }
            run={async () => {
              const { message } = await request<{ readonly message: string }>(
                'POST',
                `broker/${id}/maintenance`,
                {
                  enabled: !isOn,
                },
              )
              reload()
              return message
            }}
          />
        )
      },
    },
  ]
}

/** Shows the progress of the latest rebalance, with a button to start or cancel one. */
function PlanOfMoves() {
  const { data: plan, failure, reload } = useResponse<Plan>('rebalance', 5000)
  const done = plan?.moves.filter(({ state }) => state !== 'waiting' && state !== 'moving').length ?? 0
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
          Rebalance {plan.rebalance_id} ({plan.reason}) is {plan.state}: {done} of {plan.moves.length} replica
          moves have ended.{' '}
          <progress value={done} max={Math.max(plan.moves.length, 1)} aria-label="Rebalance progress" />
        </p>
      )}
      {plan?.state === 'running' ? (
        <Action
          label="Cancel rebalance"
          question={<p>Cancel the rebalance? Replica moves in progress are rolled back.</p>}
          run={change('DELETE')}
        />
      ) : (
        <Action
          label="Rebalance"
          question={<p>Spread replicas and partition leaders evenly across the brokers?</p>}
          run={change('POST')}
        />
      )}
    </section>
  )
}
