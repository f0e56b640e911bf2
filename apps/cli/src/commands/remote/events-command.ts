import type { Clock } from '@sluice/foundation'
import type { Command } from 'commander'
import { type AuditEvent, eventLine, EVENTS_MAX, eventsAfter, newestEvents } from './audit-trail.js'
import { interruptible, type OperatorContext } from './operator-context.js'
import { poll } from './plan-progress.js'
import { jsonText } from '../../terminal/printable.js'
import { countUpTo, parseDuration } from './quantity.js'
import { remoteCommand } from './remote-command.js'

interface EventFlags {
  readonly subject?: string
  readonly kind?: string
  readonly since?: string
  readonly limit: number
  readonly follow?: true
}

export function addEventsCommand(program: Command, context: OperatorContext): void {
  const { clock, say } = context
  const events = program
    .command('events')
    .description('show the audit trail: what changed in the cluster, when, why, and who requested it')
    .option(
      '--subject <name>',
      'show only events about this subject, such as broker/2, partition/orders.1 or topic/orders',
    )
    .option('--kind <name>', 'show only events of this kind, such as broker-dead')
    .option(
      '--since <time>',
      'show only events since this time, such as "2h ago" or 2026-02-28T09:30:00Z',
      sinceOf(clock),
    )
    .option('--limit <number>', 'number of most recent events to show', countUpTo(EVENTS_MAX), 50)
    .option('--follow', 'keep printing new events until Ctrl-C')
  remoteCommand<EventFlags>(events, context, async (sluice, { limit, follow, json, ...flags }) => {
    const { subject, kind, since } = flags
    const query = { ...(subject && { subject }), ...(kind && { kind }), ...(since && { since }) }
    const found = await newestEvents(sluice, query, limit)
    if (json === true && follow !== true) {
      say(jsonText({ audit_events: found }))
      return
    }
    const tell = (event: AuditEvent): void => say(json === true ? jsonText(event, 0) : eventLine(event))
    if (found.length === 0 && json !== true) say('The audit trail has no matching events.')
    found.forEach(tell)
    if (follow !== true) return
    let last = found.at(-1)?.id ?? 0
    await interruptible(context, (signal) =>
      poll(async () => {
        const more = await eventsAfter(sluice, query, last)
        more.forEach(tell)
        last = more.at(-1)?.id ?? last
        return undefined
      }, signal),
    )
  })
}

/**
 * Converts a relative time such as `2h ago` to ISO 8601. Other formats are passed to the cluster, which parses them.
 */
function sinceOf(clock: Clock): (text: string) => string {
  return (text) =>
    /^\s*[0-9.]+\s*[a-z]+(\s+ago)?\s*$/i.test(text)
      ? new Date(clock.now() - parseDuration(text.replace(/\s+ago\s*$/i, ''))).toISOString()
      : text
}
