import { BrokerError, METADATA_GROUP, type ScheduledKey } from '@sluice/domain'
import type { createHttpService } from '@sluice/service'
import type { Membership } from '../membership.js'
import type { StateCheck } from '../verification/state-check.js'
import type { VerifyBudget } from './verify-budget.js'

/** Adds the routes with which `sluice verify` checks the state of a partition, or of the metadata, at its leader. */
export function addStateRoutes(
  app: ReturnType<typeof createHttpService>,
  membership: Membership,
  budget: VerifyBudget,
): void {
  const post = (path: string, check: (body: unknown) => Promise<object>): void =>
    void app.post(path, ({ body }, { raw }) => budget.run(raw, () => check(body)))
  app.get<{ Params: { groupId: string } }>('/verify/removed/:groupId', ({ params: { groupId } }) => {
    if (!/^\d{1,10}$/.test(groupId))
      throw new BrokerError('INVALID_REQUEST', 'the path must end with the id of a Raft group')
    return {
      status: 'success',
      is_removed: membership.member?.metadataSource.state.wasRemoved(Number(groupId)) === true,
    }
  })
  post('/verify/stored', async (body) => {
    const { state, groupId } = ledGroup(membership, body)
    const { slice } = body as Record<string, unknown>
    if (slice !== undefined && !isSlice(slice))
      throw new BrokerError('INVALID_REQUEST', "slice must be 0, or the previous response's next", {
        field: 'slice',
      })
    const { nextSlice: next, ...found } = await state.inspect(groupId, slice)
    return { status: 'success', ...found, next }
  })
  post('/verify/state', async (body) => {
    const { state, groupId } = ledGroup(membership, body)
    const { schedules_from: schedulesFrom } = body as Record<string, unknown>
    if (schedulesFrom !== undefined && !isScheduledKey(schedulesFrom))
      throw new BrokerError('INVALID_REQUEST', "schedules_from must be the previous response's next", {
        field: 'schedules_from',
      })
    return { status: 'success', ...(await state.check({ groupId, schedulesFrom }, { isRequested: true })) }
  })
}

function ledGroup(
  { member }: Membership,
  body: unknown,
): { readonly state: StateCheck; readonly groupId: number } {
  const { partition } = (body ?? {}) as Record<string, unknown>
  if (typeof partition !== 'string')
    throw new BrokerError('INVALID_REQUEST', 'partition must be the name of a partition, or "metadata"', {
      field: 'partition',
    })
  const groupId =
    partition === 'metadata' && member?.metadataProgress.role === 'leader'
      ? METADATA_GROUP
      : [...(member?.partitions.replicas.values() ?? [])].find(
          ({ info, isLeading }) => isLeading && info.name === partition,
        )?.info.groupId
  if (member === undefined || groupId === undefined)
    throw new BrokerError('NOT_LEADER', `this broker is not the leader of ${partition}`, { outcome: 'no' })
  return { state: member.verification.state, groupId }
}

function isSlice(value: unknown): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < 2 ** 31
}

function isScheduledKey(value: unknown): value is ScheduledKey {
  return Array.isArray(value) && value.length === 2 && value.every(Number.isSafeInteger)
}
