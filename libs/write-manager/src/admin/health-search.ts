import type { HealthQuery } from '@sluice/contracts'
import { Task } from '@sluice/foundation'
import type { ActorType, HealthCheck, MetadataState } from '@sluice/metadata'

const TYPES = ['broker', 'producer', 'consumer'] as const
/** More live clients take too long to sort in one step. */
const SORTED_MAX = 20_000

export interface HealthSearch extends Omit<HealthQuery, 'limit'> {
  readonly includesGroups: boolean
  readonly now: number
}

/** Passes the matching health checks to `visit`, by type and then by id, until it returns false. */
export async function searchHealth(
  state: MetadataState,
  search: HealthSearch,
  visit: (check: HealthCheck) => boolean,
): Promise<void> {
  const { after } = search
  const task = new Task('health search', { owner: search.topic })
  for (const type of TYPES.slice(after === undefined ? 0 : TYPES.indexOf(after.type))) {
    if (type !== (search.type ?? type)) continue
    const afterId = type === after?.type ? after.id : 0
    for (const id of candidates(state, type, search)) {
      if (task.isDue()) await task.yield()
      const check = id > afterId ? state.healthCheck(type, id) : undefined
      if (check !== undefined && matches(state, check, search) && !visit(check)) return
    }
  }
}

/** Applies the filters that depend on what a client does. Its type and topic never change. */
function matches(state: MetadataState, check: HealthCheck, search: HealthSearch): boolean {
  const { status = check.status, inactiveMs = -Infinity, includesGroups, now } = search
  if (check.status !== status || now - check.lastSeenAt < inactiveMs) return false
  return includesGroups || check.type !== 'consumer' || state.consumer(check.id)?.groupName === undefined
}

/** Returns the ids to check in ascending order, from the narrowest index. */
function candidates(
  state: MetadataState,
  type: ActorType,
  { topic, status }: HealthSearch,
): Iterable<number> {
  if (type === 'broker') return topic === undefined ? state.brokers().map(({ id }) => id) : []
  const clients = state.clients(type)
  const alive = state.aliveIds(type)
  if (topic !== undefined) return clients.of(topic)
  if (status === 'alive' && alive.size <= SORTED_MAX) return Float64Array.from(alive).sort()
  return status === 'dead' && alive.size === clients.size ? [] : clients.ids()
}
