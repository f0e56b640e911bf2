import { ALL_PRIORITIES, type PriorityRange } from '@sluice/domain'
import { converted, matching } from '../../definition/value-types.js'
import { invalidField } from '../../request-fields.js'

/** The most ranges that one request counts. With more, its URL could exceed the limit on headers. */
const PRIORITY_RANGES_MAX = 200

const RANGE = '-?[0-9]{1,10}(?:\\.\\.-?[0-9]{1,10})?'

export const PRIORITY_RANGE = converted(
  matching(new RegExp(`^${RANGE}$`), 'a priority, or a range such as -10..-1'),
  parseRange,
)

export const PRIORITY_RANGES = converted(
  matching(
    new RegExp(`^${RANGE}(?:,${RANGE}){0,${PRIORITY_RANGES_MAX - 1}}$`),
    `up to ${PRIORITY_RANGES_MAX} priorities or ranges, such as 0,-10..-1`,
  ),
  (text, field) => text.split(',').map((range) => parseRange(range, field)),
)

/** @throws BrokerError INVALID_REQUEST */
function parseRange(text: string, field: string): PriorityRange {
  const [min = 0, max = min] = text.split('..').map(Number)
  if (min < ALL_PRIORITIES.min || max > ALL_PRIORITIES.max)
    throw invalidField(field, `must be between ${ALL_PRIORITIES.min} and ${ALL_PRIORITIES.max}, not ${text}`)
  if (min > max) throw invalidField(field, `must have the lower priority first, not ${text}`)
  return { min, max }
}
