import type { MetadataState } from '@sluice/metadata'
import type { Snapshot } from '../snapshot.js'
import { durationText } from './amount-text.js'
import type { Problem } from './problem.js'

/** A longer maintenance has probably been forgotten. */
const MAINTENANCE_MS_MAX = 15 * 60_000
/** How long a broker is expected to catch up after its maintenance. */
const CATCH_UP_MS = 5 * 60_000

export function isInOrAfterMaintenance({ maintenance, at }: Snapshot, id: number): boolean {
  const { isOn = false, changedAt = -Infinity } = maintenance.get(id) ?? {}
  return isOn || at - changedAt < CATCH_UP_MS
}

export function longMaintenance({ maintenance, at }: Snapshot): readonly Problem[] {
  return [...maintenance].flatMap(([id, { isOn, changedAt }]): Problem[] =>
    !isOn || at - (changedAt ?? -Infinity) < MAINTENANCE_MS_MAX
      ? []
      : [
          {
            kind: 'broker_in_maintenance',
            severity: 'warning',
            summary: `Broker ${id} ${changedAt === undefined ? 'is still in maintenance' : `has been in maintenance for ${durationText(at - changedAt)}`}`,
            detail: `The other brokers lead its partitions, and it receives no new replicas. When its maintenance is finished, run "sluice broker maintenance ${id} --off".`,
            broker_id: id,
          },
        ],
  )
}

/**
 * Makes it a warning that a broker in maintenance does not respond, until it is marked as dead.
 * @param state confirmed by the metadata leader, without which no broker is marked as dead
 */
export function withPlannedStops(state: MetadataState, problems: readonly Problem[]): readonly Problem[] {
  return problems.map((problem) => {
    const { kind, broker_id: id } = problem
    if (kind !== 'broker_down' || state.broker(id!)?.state !== 'maintenance') return problem
    if (state.healthCheck('broker', id!)?.status === 'dead') return problem
    return {
      ...problem,
      severity: 'warning',
      summary: `Broker ${id!} is in maintenance, and does not respond`,
      detail: `Stop no other broker until it has returned. After ${durationText(state.settings.deadAfterMs.broker)} without a heartbeat, it is marked as dead, and this becomes an error.`,
    }
  })
}
