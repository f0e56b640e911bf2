import { SluiceError } from '@sluice/client'
import { delay, messageOf } from '@sluice/foundation'
import { accountForJobs } from '../checks/accounting.js'
import {
  currentGroups,
  expectationOf,
  type Filter,
  type Group,
  matches,
  ownerOf,
  type Topic,
} from '../ledger.js'
import { readStored } from '../observation.js'
import { ignoreRejection, type Swarm } from '../swarm.js'
import { acknowledge } from '../worker.js'
import type { Action, Commands, Target } from './command.js'
import { deletion, freeName, register, resumption } from './groups.js'

const ABANDONED_MS = 35_000

export const REPLACEMENT_COMMANDS: Commands = {
  replaceGroup: (swarm, target) => replacement(swarm, target, { isAbandoned: false }),

  /** The new worker stops while the old group still has running jobs. */
  abandonReplacement(swarm, target) {
    const running = swarm.oneOf(
      swarm.leases.filter(
        ({ group, validUntil }) => group.topic === target.topic.name && validUntil > Date.now(),
      ),
    )
    return running && replacement(swarm, { ...target, group: running.group }, { isAbandoned: true })
  },

  /** Takes over the invoices, or else the jobs that an earlier successor has left behind. */
  splitGroup(swarm, target) {
    const { topic } = target
    const group =
      swarm.oneOf(topic.groups.filter((one) => !currentGroups(topic).includes(one))) ?? target.group
    const { key, headers } = ownerOf(topic, group.id)!.filter ?? {}
    const filter =
      key === 'k1'
        ? { key: { not: key } }
        : { headers: { type: headers?.type === 'invoice' ? 'news' : 'invoice' } }
    return replacement(swarm, { ...target, group }, { isAbandoned: false, filter })
  },

  deleteReplacedGroup(swarm, { topic }) {
    const old = swarm.oneOf(topic.groups.filter((group) => !currentGroups(topic).includes(group)))
    return old && deletion(swarm, topic, old)
  },
}

function replacement(
  swarm: Swarm,
  { topic, group: old }: Target,
  { isAbandoned, filter }: { readonly isAbandoned: boolean; readonly filter?: Filter },
): Action | undefined {
  const name = freeName(swarm, topic)
  if (name === undefined) return undefined
  const options = {
    filter: swarm.chance(0.5) ? undefined : null,
    ...swarm.options('group', topic.name),
    ...(filter && { filter }),
    start: { group: old.name },
  }
  const attempt = (): Promise<Group | undefined> =>
    register(swarm, topic, name, options).catch(async (error: unknown) => {
      // A backup can contain an attempt in progress, which keeps the old group paused until it counts as abandoned.
      if (swarm.restoreCount > 0 && messageOf(error).includes('Dead letters block')) await delay(ABANDONED_MS)
      if (!(error instanceof SluiceError) || error.code !== 'GROUP_NOT_EMPTY') throw error
      old.mayResume = true
      return undefined
    })
  let successor: Group | undefined
  return {
    scope: { groups: [old] },
    async run() {
      successor = await attempt()
      if (successor === undefined && !isAbandoned) {
        for (const lease of swarm.leases) if (lease.group === old) await acknowledge(swarm, lease)
        await accountForJobs(swarm)
        successor = await attempt().catch(ignoreRejection)
      }
      if (successor !== undefined) await inherit(swarm, topic, old, successor)
    },
    undo: () =>
      successor !== undefined && swarm.chance(0.5)
        ? deletion(swarm, topic, successor)
        : resumption(swarm, topic, old),
  }
}

async function inherit(swarm: Swarm, topic: Topic, old: Group, successor: Group): Promise<void> {
  old.mayResume = false
  successor.predecessors = [{ id: old.id, name: old.name, filter: old.filter }, ...old.predecessors]
  await readStored(swarm, topic)
  for (const message of topic.messages) {
    if (!matches(successor, message) && expectationOf(old, message) !== 'filtered')
      successor.jobs.set(message.name, 'left')
    if ((message.position ?? message.isPartlyCancelled) === undefined || !matches(successor, message))
      continue
    // The successor receives a message that the old filter rejects, unless the old group has already passed it.
    successor.jobs.set(message.name, matches(old, message) ? expectationOf(old, message) : 'uncertain')
    if (old.letters.has(message.name)) successor.letters.add(message.name)
  }
}
