import { OPERATIONS, type ResponseOf } from '@sluice/contracts'
import { type Caller, OPERATOR } from './caller.js'

type Permission = ResponseOf<'getPermissions'>['permissions'][number]

/** Lists the operations that a caller's scopes allow. Without access control there is no caller, and all are allowed. */
export function permissionsOf({ grants }: Caller = OPERATOR): readonly Permission[] {
  return OPERATIONS.flatMap(({ id: operation, scopes }): readonly Permission[] => {
    if (scopes.some((need) => grants.allow(need, []))) return [{ operation }]
    const topics = new Set(scopes.flatMap((need) => grants.topicPatterns(need)))
    return topics.size === 0 ? [] : [{ operation, topics: [...topics] }]
  })
}
