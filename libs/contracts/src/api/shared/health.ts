import { withDefault } from '../../definition/fields.js'
import { integer } from '../../definition/value-types.js'

/** The kinds of participant whose liveness the cluster tracks. */
export const ACTOR_TYPES = ['broker', 'producer', 'consumer'] as const
export type ActorType = (typeof ACTOR_TYPES)[number]
export const ACTOR_STATUSES = ['alive', 'dead'] as const

export const pageLimitField = withDefault(
  integer({ min: 1, max: 10_000 }),
  1000,
  'Maximum number of rows in a page.',
)
