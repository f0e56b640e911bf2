import { SluiceError } from '@sluice/client'
import { isOwed, jobFinding } from '../checks/accounting.js'
import { NOTHING } from '../checks/isolation.js'
import type { Fields } from '../features/option-sets.js'
import {
  currentGroups,
  expectationOf,
  EXPECTATIONS,
  familyOf,
  type Filter,
  firstExpectation,
  type Group,
  GROUP_NAMES,
  matches,
  ownerOf,
  type Topic,
} from '../ledger.js'
import { readStored } from '../observation.js'
import { addressOf, type Swarm } from '../swarm.js'
import type { Action, Commands } from './command.js'

const CONSUMERS_WITHOUT_GROUP = 3

export const GROUP_COMMANDS: Commands = {
  createGroup(swarm, { topic }) {
    const name = freeName(swarm, topic)
    if (name === undefined) return undefined
    return {
      scope: NOTHING,
      run: () => createGroup(swarm, topic, name),
      undo: () => deletion(swarm, topic, topic.groups.at(-1)!),
    }
  },

  deleteGroup: (swarm, { topic, group }) => deletion(swarm, topic, group),

  alterGroup: (swarm, { group }) => ({
    scope: { groups: [group] },
    run: () =>
      swarm.send(
        'alterGroup',
        { ...changesOf(swarm, group), topic_name: group.topic },
        { topic: group.topic },
      ),
  }),

  alterGroupEverywhere: (swarm, { group }) => ({
    scope: { groups: swarm.topics.flatMap(({ groups }) => groups.filter(({ name }) => name === group.name)) },
    run: () => swarm.send('alterGroup', changesOf(swarm, group), {}),
  }),

  joinGroup: (swarm, { group }) => ({
    scope: { groups: [group] },
    run: () =>
      swarm.send(
        'registerConsumer',
        { ...changesOf(swarm, group), topic: group.topic, ack: 'each' },
        { topic: group.topic },
      ),
  }),

  leaveGroup(swarm, { topic }) {
    const group = swarm.oneOf(topic.groups.filter(({ member }) => member !== undefined))
    return (
      group && {
        scope: { groups: [group] },
        run: () => swarm.sendAs(group, 'leave', { member: group.member }),
      }
    )
  },

  pause: (swarm, { topic, group }) => ({
    scope: { groups: [group] },
    run: () => swarm.sendAs(group, 'pauseConsumer'),
    undo: () => resumption(swarm, topic, group),
  }),

  resume: (swarm, { topic, group }) => resumption(swarm, topic, group),

  consumeWithoutGroup: (swarm, { topic: { name: topic } }) => ({
    scope: NOTHING,
    async run() {
      for (let count = 0; count < CONSUMERS_WITHOUT_GROUP; count++) await consumeOnce(swarm, topic)
    },
  }),
}

async function consumeOnce(swarm: Swarm, topic: string): Promise<void> {
  const options = swarm.options('consumer', topic)
  const { consumer_id: id } = await swarm.send('registerConsumer', { topic, ...options }, { topic })
  const address = addressOf({ id, topic })
  const response = await swarm.request('consumeByBody', { ...address, max_messages: 100 })
  const last = 'messages' in response ? response.messages.at(-1) : undefined
  if (last !== undefined && options['ack'] === 'manual')
    await swarm.request('acknowledge', { ...address, partition: last.partition, offset: last.offset })
  await swarm.request('deregisterConsumer', address)
}

export function freeName(swarm: Swarm, { groups }: Topic): string | undefined {
  return swarm.oneOf(GROUP_NAMES.filter((name) => groups.every((group) => group.name !== name)))
}

export async function createGroup(swarm: Swarm, topic: Topic, name: string): Promise<void> {
  const options = swarm.options('group', topic.name)
  // The name may be that of a deleted group.
  const group = await register(swarm, topic, name, { start: 'earliest', ...options })
  const starts = 'start' in options ? (await swarm.request('lag', addressOf(group))).partitions : []
  const stored = await readStored(swarm, topic)
  for (const message of topic.messages) {
    const { position } = message
    if (position === undefined || !matches(group, message)) continue
    const start = starts.find(({ partition }) => partition === position.partition)?.cursor ?? 0
    if (position.offset < start || !stored.has(message)) group.jobs.set(message.name, 'skipped')
  }
}

export async function register(swarm: Swarm, topic: Topic, name: string, options: Fields): Promise<Group> {
  const subject = { topic: topic.name }
  const { consumer_id: id, settings } = await swarm.send(
    'registerConsumer',
    { ...subject, group: name, ack: 'each', ...options },
    subject,
  )
  // A replacement inherits what its options omit.
  const filter = (options['filter'] ?? settings!.filter) as Filter | undefined
  const member = settings!.order === 'partition' ? 'worker-1' : undefined
  const group: Group = {
    id,
    member,
    topic: topic.name,
    name,
    filter,
    predecessors: [],
    jobs: new Map(),
    letters: new Set(),
  }
  for (const message of topic.messages) group.jobs.set(message.name, firstExpectation(group, message))
  topic.groups.push(group)
  return group
}

export function deletion(swarm: Swarm, topic: Topic, group: Group): Action {
  return {
    scope: { groups: [group] },
    async run() {
      try {
        await swarm.sendAs(group, 'deregisterConsumer', { force: true })
        await checkNoneLeft(swarm, topic, group)
      } catch (error) {
        if (!(error instanceof SluiceError) || error.code !== 'GROUP_NOT_EMPTY') throw error
        await swarm.sendAs(group, 'deregisterConsumer', { force: true, discard_jobs: true })
      }
      recordDeletion(swarm, topic, group)
    },
  }
}

/** Without `discard_jobs`, the deletion of a replaced group must drop no job. */
async function checkNoneLeft(swarm: Swarm, topic: Topic, group: Group): Promise<void> {
  if (currentGroups(topic).includes(group)) return
  const known = [...topic.messages]
  const stored = await readStored(swarm, topic)
  const left = known.find(
    (message) => stored.has(message) && isOwed(group, message) && ownerOf(topic, group.id, message) === group,
  )
  if (left !== undefined)
    throw jobFinding('job-lost', group, left, 'it was left behind, and deleted with the group')
}

export function recordDeletion(swarm: Swarm, topic: Topic, group: Group): void {
  const before = currentGroups(topic)
  // A predecessor that stays replaced may or may not count the deleted group's jobs as left behind.
  for (const old of topic.groups.filter(({ id }) => group.predecessors.some((one) => one.id === id)))
    for (const message of familyOf(topic, old.id).length > 2 ? topic.messages : [])
      if (ownerOf(topic, old.id, message) === group && matches(old, message)) {
        old.jobs.set(message.name, 'uncertain')
        old.letters.delete(message.name)
      }
  topic.groups = topic.groups.filter((other) => other !== group)
  swarm.leases = swarm.leases.filter((lease) => lease.group !== group)
  for (const old of currentGroups(topic)) if (!before.includes(old)) reinstate(topic, old, group)
}

/** Resuming a replaced group undoes the replacement. */
export function resumption(swarm: Swarm, topic: Topic, group: Group): Action {
  const family = familyOf(topic, group.id)
  return {
    scope: { groups: family },
    async run() {
      const keepsReplacement = swarm.chance(0.2)
      await swarm.sendAs(
        group,
        'resumeConsumer',
        keepsReplacement ? { keep_replacement: true } : { force: true },
      )
      if (keepsReplacement) return
      for (const other of family) if (other !== group) reinstate(topic, group, other)
      for (const other of topic.groups) {
        const index = other.predecessors.findIndex(({ id }) => id === group.id)
        if (index >= 0) other.predecessors = other.predecessors.slice(0, index)
      }
    },
  }
}

/** A reinstated group has its own jobs again, but a command may have reached a job through either group. */
function reinstate(topic: Topic, old: Group, successor: Group): void {
  for (const message of topic.messages) {
    const [own, other] = [expectationOf(old, message), expectationOf(successor, message)]
    // A former successor no longer inherits the cancellation of a job that is still delayed.
    if (message.isPartlyCancelled && other === 'cancelled') successor.jobs.set(message.name, 'uncertain')
    if (own !== 'uncertain' && !EXPECTATIONS[own].isOwed) continue
    // The two groups have one dead letter, which returns to the old one.
    if (other !== 'failed' && other !== 'replayed') continue
    for (const group of [
      successor,
      ...topic.groups.filter(({ predecessors }) => predecessors.some(({ id }) => id === old.id)),
    ]) {
      group.jobs.set(message.name, 'uncertain')
      group.letters.delete(message.name)
    }
  }
}

function changesOf(swarm: Swarm, { name, topic }: Group): Fields {
  return {
    ...swarm.options('group', topic),
    group: name,
    start: undefined,
    order: undefined,
    filter: undefined,
  }
}
