import { Finding } from '../journal.js'
import { expectationOf, type Group, type Message } from '../ledger.js'
import type { Status, TopicView } from '../observation.js'
import { deletesExpired } from './expired-jobs.js'

/** What a command names, and so may change. */
export interface Scope {
  readonly groups: readonly Group[]
  /** Narrows the scope to these jobs of the groups. */
  readonly messages?: readonly Message[]
}

export const NOTHING: Scope = { groups: [] }

/** The changes that time alone causes. */
const SPONTANEOUS: Readonly<Partial<Record<Status['state'], readonly Status['state'][]>>> = {
  waiting: ['failed'],
  active: ['waiting', 'retrying', 'failed'],
  retrying: ['failed'],
  cancelling: ['cancelled'],
  completed: ['unknown'],
}

/** Checks that a command has changed no group and no job outside its scope. */
export function checkIsolation(command: string, scope: Scope, before: TopicView, after: TopicView): void {
  const topic = before.topic.name
  const changed = (what: string, from: string, to: string, message?: Message): Finding =>
    new Finding(
      'isolation',
      { topic, message: message?.name },
      `${command} changed ${what} of ${topic} from ${from} to ${to}`,
    )
  for (const row of before.groups) {
    if (scope.messages === undefined && scope.groups.some(({ id }) => id === row.consumer_id)) continue
    const [from, to] = [row, after.groups.find(({ consumer_id: id }) => id === row.consumer_id)]
    if (to === undefined) throw changed(`group ${row.group}`, 'present', 'deleted')
    const mayResume =
      from.paused && before.topic.groups.some((one) => one.id === row.consumer_id && one.mayResume === true)
    for (const field of mayResume ? (['settings'] as const) : (['paused', 'settings'] as const))
      if (JSON.stringify(from[field]) !== JSON.stringify(to[field]))
        throw changed(
          `"${field}" in group ${row.group}`,
          JSON.stringify(from[field]),
          JSON.stringify(to[field]),
        )
  }
  for (const [group, statuses] of before.statuses)
    for (const [message, from] of statuses) {
      if (scope.groups.includes(group) && (scope.messages?.includes(message) ?? true)) continue
      if (!after.stored.has(message) || ['uncertain', 'left'].includes(expectationOf(group, message)))
        continue
      const to = after.statuses.get(group)?.get(message)
      if (from.error === 'expired' && to?.state === 'unknown' && deletesExpired(after, group)) continue
      if (to !== undefined && !isSpontaneous(from, to))
        throw changed(`${message.name} in group ${group.name}`, from.state, to.state, message)
    }
}

function isSpontaneous({ state, retry_at: retryAt }: Status, to: Status): boolean {
  // An expired job is active while its dead letter is being stored.
  if (state === 'waiting' && to.state === 'active' && to.error === 'expired') return true
  if (state === 'retrying' && to.state === 'waiting') return new Date(retryAt!).getTime() <= Date.now()
  return state === to.state || SPONTANEOUS[state]?.includes(to.state) === true
}
