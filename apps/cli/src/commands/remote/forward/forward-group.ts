import { type GroupOptions, type Sluice, SluiceError } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { givenSettings } from '../group-settings.js'
import type { SettingFlags } from '../topic-flags.js'

/** The retries of a new group last 21 to 43 minutes. */
const NEW_GROUP: GroupOptions = {
  maxDeliveries: 10,
  retryDelayMs: 5000,
  retryBackoff: 'exponential',
  retryJitter: true,
}

/** Returns the settings with which to join a group. An existing group keeps those that the flags omit. */
export function groupOptionsOf(
  flags: SettingFlags,
  { isNew, predecessor }: { readonly isNew: boolean; readonly predecessor?: ExistingGroup | undefined },
): GroupOptions {
  // The client library's options are the API's fields in camel case.
  const given = Object.entries(givenSettings(flags)).map(([field, value]: [string, unknown]) => [
    field.replaceAll(/_(.)/g, (_, letter: string) => letter.toUpperCase()),
    value,
  ])
  return { ...(isNew && (predecessor?.retries ?? NEW_GROUP)), ...(Object.fromEntries(given) as GroupOptions) }
}

export interface ExistingGroup {
  readonly order: string
  /** The name of the first group in a series that replace each other. */
  readonly firstName: string
  /** A replacement does not inherit these at feature level 11. Remove this in the release after 0.11.0. */
  readonly retries: GroupOptions
}

/** Returns undefined if the group does not exist. Unlike `GET /groups/{group}`, it needs only the scope `consume`. */
export async function existingGroup(
  sluice: Sluice,
  topic: string,
  group: string,
): Promise<ExistingGroup | undefined> {
  try {
    // This changes nothing, because a group's order is fixed. A registration would create the group.
    await sluice.request('PATCH', `/groups/${encodeURIComponent(group)}`, { topic_name: topic, order: 'any' })
  } catch (error) {
    const code = error instanceof SluiceError ? error.code : undefined
    if (code === 'GROUP_NOT_FOUND') return undefined
    // The registration reports a group without leases more clearly.
    if (code !== 'GROUP_MISMATCH' && code !== 'INVALID_REQUEST') throw error
  }
  const response = await sluice.request('POST', '/consumer/register', {
    topic_name: topic,
    group,
    ack: 'each',
  })
  const { settings, replaces } = response as ResponseOf<'registerConsumer'>
  const retries = {
    maxDeliveries: settings?.deliveries_max,
    retryDelayMs: settings?.retry_delay_ms,
    retryBackoff: settings?.retry_backoff as GroupOptions['retryBackoff'],
    retryJitter: settings?.retry_jitter,
  }
  return { order: settings?.order ?? 'any', firstName: replaces?.at(-1) ?? group, retries }
}
