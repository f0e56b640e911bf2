import type { ProduceRequest } from '@sluice/contracts'
import { BrokerError, hadFeature } from '@sluice/domain'
import { isMistypedGroup, type MetadataState, workerGroupsOf } from '@sluice/metadata'

const LISTED_GROUPS_MAX = 10

/**
 * Returns the error for the first message whose `dedup_group` is mistyped. A request with a source gets none, because it
 * may hold committed outbox rows, which the application cannot take back. Health reports those.
 */
export function dedupGroupRejection(
  state: MetadataState,
  { topic, messages, single, source }: ProduceRequest,
): BrokerError | undefined {
  if (source !== undefined) return undefined
  let checked: Set<string> | undefined
  for (let i = 0; i < messages.length; i++) {
    const group = messages[i]!.dedupGroup
    if (group === undefined || checked?.has(group) === true) continue
    const field = single ? 'dedup_group' : `messages[${i}].dedup_group`
    const rejection = mistypedGroupRejection(state, { topic, group, field })
    if (rejection !== undefined) return rejection
    checked ??= new Set()
    checked.add(group)
  }
  return undefined
}

/** Refresh the metadata before you throw the result, because the group may be new. */
export function mistypedGroupRejection(
  state: MetadataState,
  { topic, group, field }: Readonly<Record<'topic' | 'group' | 'field', string>>,
): BrokerError | undefined {
  if (!hadFeature(state.settings.featureLevel, 'checkedDedupGroups')) return undefined
  if (!isMistypedGroup(state, topic, group)) return undefined
  const names = workerGroupsOf(state, topic)
  const listed =
    names.slice(0, LISTED_GROUPS_MAX).join(', ') + (names.length > LISTED_GROUPS_MAX ? ', …' : '')
  return new BrokerError(
    'INVALID_REQUEST',
    `${field} ${group} is not a group of topic ${topic}, so the first job would never finish, and the later ones would be dropped. Name one of its worker groups (${listed}), or create the group first`,
    { field },
  )
}
