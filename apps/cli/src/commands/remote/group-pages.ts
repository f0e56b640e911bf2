import type { Sluice } from '@sluice/client'

/** Requests a list of groups, and appends the `field` of its further pages of Kafka groups. */
export async function allGroupPages(
  sluice: Sluice,
  path: string,
  field: string,
): Promise<Record<string, unknown>> {
  const all: Record<string, unknown> = { ...(await sluice.request('GET', path)) }
  while (typeof all['kafka_next'] === 'string') {
    const page = await sluice.request('GET', `${path}?kafka_after=${encodeURIComponent(all['kafka_next'])}`)
    all[field] = [all[field], page[field]].flat()
    all['kafka_next'] = page['kafka_next']
    all['kafka_unavailable'] ??= page['kafka_unavailable']
  }
  return all
}
