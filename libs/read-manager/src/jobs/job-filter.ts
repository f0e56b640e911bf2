import {
  BrokerError,
  DEAD_LETTER_HEADERS,
  fieldsOf,
  type FilterJson,
  filterOf,
  followsPriorities,
  hasDeadLetterName,
  type JobSearch,
  LEASE_ERROR_MAX,
} from '@sluice/domain'
import type { ConsumerInfo, MetadataState } from '@sluice/metadata'

const NAMES: ReadonlySet<string> = new Set(Object.values(DEAD_LETTER_HEADERS))

/**
 * Rejects a filter on a dead-letter header that the selected jobs lack, because its negation would match all of them.
 * @throws BrokerError INVALID_REQUEST
 */
export function checkJobFilter(
  state: MetadataState,
  { topic, filter }: JobSearch & { readonly topic: string },
  { includesFailed }: { readonly includesFailed: boolean },
): void {
  if (filter === undefined || hasDeadLetterName(topic) || state.isDeadLetterTopic(topic)) return
  for (const { header, patterns } of fieldsOf(filterOf(filter as FilterJson))) {
    if (header === undefined || !NAMES.has(header)) continue
    if (header !== DEAD_LETTER_HEADERS.error)
      throw invalid(
        header,
        `exists only in a dead-letter topic; filter by "${DEAD_LETTER_HEADERS.error}", or redrive the dead letters`,
      )
    if (!includesFailed) throw invalid(header, 'applies only to failed jobs; use it to list or retry those')
    if (patterns.some((one) => (typeof one === 'string' ? one : one.prefix).length >= LEASE_ERROR_MAX))
      throw invalid(
        header,
        `must have fewer than ${LEASE_ERROR_MAX} characters; use a shorter {"prefix": ...}`,
      )
  }
}

/** @throws BrokerError GROUP_MISMATCH if a group ignores priorities, so that its leaders have no index of them */
export function checkFollowsPriorities(consumers: readonly ConsumerInfo[], field: string): void {
  const other = consumers.find(({ leases }) => !followsPriorities(leases!))
  if (other !== undefined)
    throw new BrokerError(
      'GROUP_MISMATCH',
      `group ${other.groupName!} ignores priorities, so its jobs cannot be selected by them; that needs "order": "any"`,
      { field },
    )
}

function invalid(header: string, problem: string): BrokerError {
  return new BrokerError('INVALID_REQUEST', `filter.headers["${header}"] ${problem}`, { field: 'filter' })
}
