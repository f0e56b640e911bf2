import type { Broker, Plan } from '../answers.js'
import { call } from '../api.js'
import { Action } from '../parts/action.js'
import { Failure } from '../parts/failure.js'
import { RateLine } from '../parts/rate-line.js'
import { type Column, Table } from '../parts/table.js'
import { bytes, count } from '../text.js'
import { useAnswer } from '../use-answer.js'
import { useRate } from '../use-rate.js'

const EVERY_MS = 2000

export function Overview() {
  const { data, at, failure, reload } = useAnswer<{ readonly brokers: readonly Broker[] }>(
    'brokers',
    EVERY_MS,
  )
  const brokers = data?.brokers ?? []
  const answering = brokers.filter(({ appended }) => appended !== null)
  const total = answering.reduce((sum, { appended }) => sum + (appended ?? 0), 0)
  // Without the answer of one, its part is missing.
  const isWhole = data !== undefined && answering.length === brokers.length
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
              <strong>{count(total)}</strong> messages published so far
            </li>
            <li class="rate">
              <span>
                <strong>{count(rates.at(-1) ?? null)}</strong> published a second
              </span>
              <RateLine values={rates} label="Messages published a second, over the last minutes" />
            </li>
          </ul>
          <Table
            caption="Brokers"
            columns={brokerColumns(reload)}
            rows={brokers}
            keyOf={({ broker_id }) => broker_id}
            isAlarm={({ status, flush_stall }) => status === 'dead' || flush_stall !== undefined}
            nothing="There are no brokers."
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
    { name: 'Leads', isNumber: true, cell: ({ leads }) => count(leads) },
    { name: 'Replicas', isNumber: true, cell: ({ replicas }) => count(replicas) },
    { name: 'Behind', isNumber: true, cell: ({ lag }) => count(lag) },
    { name: 'Disk free', isNumber: true, cell: ({ disk }) => (disk === null ? '–' : bytes(disk.free_bytes)) },
    { name: 'Version', cell: ({ version }) => version ?? '–' },
    {
      name: 'Maintenance',
      cell: ({ broker_id: id, state }) => {
        const isOn = state === 'maintenance'
        return (
          <Action
            label={isOn ? 'End' : 'Begin'}
            question={
              <p>
                {isOn
                  ? `Broker ${id} leads partitions again.`
                  : `Broker ${id} hands its leaderships over, and gets no new replicas. Then it can be stopped.`}
              </p>
            }
            run={async () => {
              const { message } = await call<{ readonly message: string }>(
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

/** How far the newest plan is by which replicas move. */
function PlanOfMoves() {
  const { data: plan, failure, reload } = useAnswer<Plan>('rebalance', 5000)
  const done = plan?.moves.filter(({ state }) => state !== 'waiting' && state !== 'moving').length ?? 0
  const change = (method: 'POST' | 'DELETE') => async (): Promise<string> => {
    const { message } = await call<{ readonly message: string }>(
      method,
      'rebalance',
      method === 'POST' ? {} : undefined,
    )
    reload()
    return message
  }
  return (
    <section>
      <h2>Replicas that move</h2>
      {failure?.code === 'PLAN_NOT_FOUND' ? (
        <p class="nothing">No plan was ever made.</p>
      ) : (
        <Failure failure={failure} />
      )}
      {plan === undefined ? null : (
        <p>
          Plan {plan.rebalance_id} ({plan.reason}) is {plan.state}: {done} of {plan.moves.length} moves are
          over.{' '}
          <progress value={done} max={Math.max(plan.moves.length, 1)} aria-label="Moves that are over" />
        </p>
      )}
      {plan?.state === 'running' ? (
        <Action label="Call off" question={<p>Moves that have begun are undone.</p>} run={change('DELETE')} />
      ) : (
        <Action
          label="Make even"
          question={<p>Replicas and leaders are spread evenly over the brokers.</p>}
          run={change('POST')}
        />
      )}
    </section>
  )
}
