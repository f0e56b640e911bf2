import type { CancelledDelayed } from '@sluice/contracts'
import type { BrokerError, ScheduledKey } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { BulkRun, CancelCounts } from '../bulk-page.js'
import { filtersOf } from '../job-owners.js'
import { type CancelledMessage, otherGroupsField } from '../other-groups.js'

/**
 * The number of cancelled jobs after which a request ends. It is limited because each job is compared with every
 * group's filter.
 */
const DELAYED_MAX = 1000

/** Cancels the next delayed jobs of a key with the RPCs of feature level 7. */
export async function cancelDelayedOfKey(
  { parts, request: { key }, owners, walk }: BulkRun,
  counts: CancelCounts,
  log: PartitionInfo,
  denial: BrokerError | undefined,
): Promise<void> {
  const filters = filtersOf(owners)
  const method = filters === undefined ? 'cancelDelayed' : 'cancelFiltered'
  const keyBytes = Buffer.from(key!)
  const messages: CancelledMessage[] = []
  while (walk.delayed !== undefined && messages.length < DELAYED_MAX && (await walk.pace())) {
    const ends: ScheduledKey[] = []
    for (const filter of filters ?? [undefined]) {
      const call = { from: walk.delayed.from, key, filter, isDryRun: denial !== undefined }
      const page: CancelledDelayed = await walk.track(
        parts.partitions[method](log.groupId, call, parts),
        ({ count }) => !call.isDryRun && count > 0,
      )
      if (denial !== undefined && page.count > 0) throw denial
      for (let i = 0; i < page.count; i++)
        messages.push(page.headers && { key: keyBytes, headers: page.headers[i] })
      if (page.next !== undefined) ends.push(page.next)
    }
    counts.cancelled = messages.length
    const [from] = ends.sort((a, b) => a[0] - b[0] || a[1] - b[1])
    walk.delayed = from && { ...walk.delayed, from }
  }
  counts.sharing = (await otherGroupsField(parts.metadata, owners, messages)).other_groups ?? []
}
