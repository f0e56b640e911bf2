import type { Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { bytesText, durationText } from '../../terminal/amount-text.js'
import { allGroupPages } from './group-pages.js'
import { lagText } from './lag-text.js'

type TopicStats = ResponseOf<'listTopicStats'>['topics'][number]
export type GroupStats = ResponseOf<'listGroupStats'>['groups'][number]

export const TOPIC_STATS_HEADING = ['messages', 'size', 'msg/s', 'groups', 'lag']
export const GROUP_STATS_HEADING = ['members', 'lag', 'oldest', 'msg/s', 'in-flight', 'backing-off', 'dead']

export async function topicStats(sluice: Sluice): Promise<readonly TopicStats[]> {
  return (await sluice.request('GET', '/topic-stats'))['topics'] as readonly TopicStats[]
}

/** Returns the statistics of all groups or of those with one name. */
export async function groupStats(sluice: Sluice, name?: string): Promise<readonly GroupStats[]> {
  const query = name === undefined ? '' : `?group=${encodeURIComponent(name)}`
  return (await allGroupPages(sluice, `/group-stats${query}`, 'groups'))['groups'] as readonly GroupStats[]
}

export function topicStatsCells(stats: TopicStats | undefined): string[] {
  return [
    cell(stats?.messages),
    cell(stats?.size_bytes, bytesText),
    cell(stats?.publish_rate),
    cell(stats?.groups),
    cell(stats?.lag),
  ]
}

export function groupStatsCells(stats: GroupStats | undefined): string[] {
  return [
    stats?.members === null ? '1+' : cell(stats?.members),
    lagText(stats ?? { lag: null }),
    cell(stats?.oldest_age_ms, durationText),
    cell(stats?.consume_rate),
    cell(stats?.in_flight),
    cell(stats?.backing_off),
    cell(stats?.dead_letters),
  ]
}

function cell(value: number | null | undefined, format: (value: number) => string = String): string {
  return value === null || value === undefined ? '-' : format(value)
}
