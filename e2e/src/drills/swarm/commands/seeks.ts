import { pick } from '../../pick.js'
import type { Fields } from '../features/option-sets.js'
import { type Expectation, expectationOf, type Group, type Topic } from '../ledger.js'
import { readStored } from '../observation.js'
import { addressOf, ignoreRejection, type Swarm } from '../swarm.js'
import type { Action, Commands, Target } from './command.js'

type Transitions = Readonly<Partial<Record<Expectation, Expectation>>>

const PASSED: Transitions = { open: 'skipped', replayed: 'failed' }
const REPLAYED: Transitions = { completed: 'open', skipped: 'open', discarded: 'open', failed: 'replayed' }
const CLEARED: Transitions = { ...REPLAYED, cancelled: 'open', cancelling: 'open' }

export const SEEK_COMMANDS: Commands = {
  seekBack: (swarm, target) =>
    seeking(swarm, target, { to: pick(swarm.random, ['earliest', Date.now() - 10_000]) }),

  seekToLatest: (swarm, target) => seeking(swarm, target, { to: 'latest' }),

  seekToOffset(swarm, target) {
    const position = swarm.oneOf([...target.stored])?.position
    return position && seeking(swarm, target, { partition: position.partition, offset: position.offset })
  },
}

function seeking(swarm: Swarm, { topic, group }: Target, place: Fields): Action {
  const scope = { groups: [group] }
  let previous: readonly Fields[] = []
  return {
    scope,
    async run() {
      const { partitions } = await swarm.request('lag', addressOf(group))
      previous = partitions.map(({ partition, cursor }) => ({ partition, offset: cursor }))
      await seek(swarm, topic, group, { ...place, ...swarm.options('seek', topic.name) })
    },
    undo: () => ({
      scope,
      async run() {
        for (const one of previous) await seek(swarm, topic, group, one).catch(ignoreRejection)
      },
    }),
  }
}

async function seek(swarm: Swarm, topic: Topic, group: Group, fields: Fields): Promise<void> {
  const { partitions } = await swarm.sendAs(group, 'seek', fields)
  const stored = await readStored(swarm, topic)
  const replayed = fields['clear_cancellations'] === true ? CLEARED : REPLAYED
  for (const lease of swarm.leases) if (lease.group === group) lease.validUntil = 0
  for (const message of topic.messages) {
    const cursor = partitions.find(({ partition }) => partition === message.position?.partition)?.cursor
    if (cursor === undefined) continue
    const next = (message.position!.offset < cursor ? PASSED : replayed)[expectationOf(group, message)]
    if (next === undefined) continue
    group.jobs.set(message.name, stored.has(message) ? next : 'uncertain')
  }
}
