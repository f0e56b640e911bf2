import { sumByKey } from '@sluice/domain'
import { accessKeyStatus, type MetadataState } from '@sluice/metadata'
import { reportsOf, type Snapshot } from '../snapshot.js'
import { counted } from './amount-text.js'
import type { Problem } from './problem.js'

const HOUR_SECONDS = 3600

/** Reports the access keys whose schedules outlive them, or publish faster than their rate limit. */
export function scheduleKeyProblems(snapshot: Snapshot, state: MetadataState): readonly Problem[] {
  const usages = sumByKey(reportsOf(snapshot).flatMap(({ stats }) => stats.scheduleKeys ?? []))
  return usages.flatMap(({ keyId, topic, topics = [topic], count, hourlyTicks }): readonly Problem[] => {
    const key = state.accessKey(keyId)
    const status = accessKeyStatus(key, snapshot.at)
    const schedules = counted(count, 'schedule', 'schedules')
    const advice = `List the schedules with "sluice key schedules ${keyId}". Delete them, or set them again with another key.`
    if (status !== 'active')
      return [
        {
          kind: 'schedules_orphaned',
          severity: 'warning',
          summary: `The ${status} access key ${keyId} still has ${schedules}`,
          detail: advice,
          topic,
          topics: [...topics],
        },
      ]
    const allowed = (key?.limit?.perSecond ?? Infinity) * HOUR_SECONDS
    if (hourlyTicks <= allowed) return []
    return [
      {
        kind: 'schedules_over_rate',
        severity: 'warning',
        summary: `The schedules of access key ${keyId} can exceed its rate limit`,
        detail: `Its ${counted(count, 'schedule publishes', 'schedules publish')} up to ${counted(hourlyTicks, 'message', 'messages')} per hour, and its limit is ${counted(allowed, 'request', 'requests')} per hour. ${advice}`,
        topic,
        topics: [...topics],
      },
    ]
  })
}
