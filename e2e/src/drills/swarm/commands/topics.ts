import { FEATURES } from '@sluice/metadata'
import { pick } from '../../pick.js'
import { checkSkippedRun } from '../checks/duplicates.js'
import { NOTHING } from '../checks/isolation.js'
import type { OperationId } from '../features/operations.js'
import type { Fields } from '../features/option-sets.js'
import { GROUP_NAMES, SCHEDULE_ID, type Topic, TYPES } from '../ledger.js'
import type { TopicView } from '../observation.js'
import { withdraw } from '../publisher.js'
import { PREVIOUS_LEVEL, type Swarm } from '../swarm.js'
import type { Action, Commands } from './command.js'
import { createGroup } from './groups.js'

/** The topic may be compacted, or have a Kafka producer. */
const FORCE = { force: true }
const SCHEDULE = { schedule_id: SCHEDULE_ID }

export const TOPIC_COMMANDS: Commands = {
  alterTopic(swarm, { topic }) {
    const options = swarm.options('topic', topic.name)
    const limits = Object.keys(options).filter((field) => field.startsWith('retention_'))
    return {
      scope: NOTHING,
      async run() {
        await harmless(swarm, topic, 'alterTopic', { ...options, ...FORCE }).run()
        Object.assign(topic.settings, options)
      },
      undo: () =>
        harmless(swarm, topic, 'alterTopic', {
          compacted: false,
          ...Object.fromEntries(limits.map((field) => [field, null])),
        }),
    }
  },

  addPartition: (swarm, { topic }) => ({
    ...harmless(swarm, topic, 'addPartition', FORCE),
    undo: () =>
      harmless(swarm, topic, 'alterTopic', { partitions: topic.settings['partitions'] ?? 1, ...FORCE }),
  }),

  recreateTopic: (swarm, { topic, letters }) => ({
    scope: { groups: topic.groups },
    async run() {
      await swarm.send('deleteTopic', { topic: topic.name }, { topic: topic.name })
      swarm.topics = swarm.topics.filter((other) => other !== topic)
      swarm.leases = swarm.leases.filter(({ group }) => group.topic !== topic.name)
      await createTopic(swarm, topic.name)
      // The dead letters outlast their topic, and a redrive can republish them to the new one.
      const { repeatable } = swarm.topics.at(-1)!
      for (const id of [...topic.repeatable, ...letters.map(({ message }) => message.id)]) repeatable.add(id)
    },
  }),

  deleteSource: (swarm, { topic }) => harmless(swarm, topic, 'deleteSource', { source_id: 'import' }),

  cancelScheduled(swarm, { topic, delayed }) {
    const message = swarm.oneOf(
      topic.messages.filter(({ id, fields }) => delayed.has(id) && 'schedule_id' in fields),
    )
    if (message === undefined) return undefined
    return {
      scope: NOTHING,
      async run() {
        const fields = { topic: topic.name, schedule_id: message.fields['schedule_id'] }
        const { cancelled } = await swarm.send('cancelScheduled', fields, {
          topic: topic.name,
          message: message.name,
        })
        if (cancelled) withdraw(swarm, topic, message)
      },
    }
  },

  setSchedule: (swarm, { topic }) => ({
    ...scheduling(swarm, topic),
    undo: () => harmless(swarm, topic, 'deleteSchedule', SCHEDULE),
  }),

  pauseSchedule: onSchedule('pauseSchedule'),
  resumeSchedule: onSchedule('resumeSchedule'),

  runSchedule: (swarm, view) => ({
    scope: NOTHING,
    async run() {
      await ensureSchedule(swarm, view)
      const { name: topic } = view.topic
      const sentAt = Date.now()
      const { skipped, ...previous } = await swarm.send('runSchedule', { topic, ...SCHEDULE }, { topic })
      if (skipped) checkSkippedRun(swarm, view, previous, sentAt)
    },
  }),
}

function onSchedule(operation: OperationId): Commands[string] {
  return (swarm, view) => ({
    scope: NOTHING,
    async run() {
      await ensureSchedule(swarm, view)
      await harmless(swarm, view.topic, operation, SCHEDULE).run()
    },
  })
}

async function ensureSchedule(swarm: Swarm, { topic, delayed }: TopicView): Promise<void> {
  if (!delayed.has(SCHEDULE_ID)) await scheduling(swarm, topic).run()
}

export async function createTopic(swarm: Swarm, name: string): Promise<void> {
  const settings = swarm.options('topic', name)
  await swarm.send('createTopic', { topic: name, ...settings }, { topic: name })
  const topic: Topic = {
    name,
    settings,
    messages: [],
    repeatable: new Set([SCHEDULE_ID]),
    hiddenCount: 0,
    groups: [],
  }
  swarm.topics.push(topic)
  if (swarm.featureLevel < FEATURES.max) swarm.pairs.add(name, [PREVIOUS_LEVEL])
  for (const group of GROUP_NAMES.slice(0, 1 + swarm.random.below(2))) await createGroup(swarm, topic, group)
}

function scheduling(swarm: Swarm, topic: Topic): Action {
  const options = swarm.options('schedule', topic.name)
  return harmless(swarm, topic, 'setSchedule', {
    ...SCHEDULE,
    ...(!('every_ms' in options) && { cron: '10 */6 * * *' }),
    message: SCHEDULE_ID,
    headers: { id: SCHEDULE_ID, type: pick(swarm.random, TYPES) },
    ...options,
  })
}

/** A request that must change no existing job. */
function harmless(swarm: Swarm, { name: topic }: Topic, operation: OperationId, fields: Fields = {}): Action {
  return { scope: NOTHING, run: () => swarm.send(operation, { topic, ...fields }, { topic }) }
}
