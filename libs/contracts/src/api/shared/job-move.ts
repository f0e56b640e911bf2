import { optional } from '../../definition/fields.js'
import { BOOLEAN } from '../../definition/value-types.js'
import type { JobIdRequest } from './job.js'

export interface MoveJobRequest extends JobIdRequest {
  readonly isForAllGroups: boolean | undefined
}

export const moveForAllField = optional(
  BOOLEAN,
  'All groups share a delayed message, so in a topic with several groups it moves only with `true`.',
)
