import { API } from '@sluice/contracts'
import { delay, invariant } from '@sluice/foundation'
import { FEATURES } from '@sluice/metadata'
import { crashService } from '../../model/outages.js'
import { pick } from '../../pick.js'
import { NOTHING } from '../checks/isolation.js'
import { jumpOverTicks } from '../checks/missed-ticks.js'
import { restoredTopic } from '../restored-ledger.js'
import type { Backup, Swarm } from '../swarm.js'
import type { Commands } from './command.js'

/** Longer than a lease, than the age at which compaction starts, and than the default retention of results. */
const JUMPS_MS = [40_000, 11 * 60_000, 25 * 3_600_000]
const STEPS_DURING_BACKUP_MAX = 8
/** `share` is the probability of a step before a request. */
const BACKUPS = [
  { share: 0, allowsIncomplete: false },
  { share: 0.1, allowsIncomplete: true },
  { share: 0.3, allowsIncomplete: false },
]

export const CLUSTER_COMMANDS: Commands = {
  changeDefaults: (swarm, { topic }) => ({
    scope: NOTHING,
    run: () => swarm.send('changeSettings', swarm.options('defaults', topic.name), {}),
  }),

  raiseFeatureLevel(swarm) {
    if (swarm.featureLevel === FEATURES.max) return undefined
    return {
      scope: NOTHING,
      async run() {
        await swarm.send('changeSettings', { feature_level: FEATURES.max }, {})
        swarm.featureLevel = FEATURES.max
      },
    }
  },

  jumpInTime: (swarm) => ({ scope: NOTHING, run: () => jumpOverTicks(swarm, pick(swarm.random, JUMPS_MS)) }),

  crash: (swarm) => ({
    scope: NOTHING,
    async run() {
      await crashService(swarm.cluster, swarm.random, (text) => swarm.journal.add({}, text))
      await swarm.reconnect()
    },
  }),

  backUp: (swarm, { interleave }) => ({
    // The steps during the backup have their own checks.
    scope: { groups: swarm.topics.flatMap(({ groups }) => groups) },
    run: () => backUp(swarm, interleave),
  }),

  restore(swarm) {
    const { lastBackup } = swarm
    if (lastBackup === undefined) return undefined
    return {
      scope: { groups: swarm.topics.flatMap(({ groups }) => groups) },
      run: () => restore(swarm, lastBackup),
    }
  },
}

/** Takes an online backup. Other steps run between its requests, or at the same time. */
async function backUp(swarm: Swarm, interleave: () => Promise<void>): Promise<void> {
  const ledgers = [structuredClone(swarm.topics)]
  const step = async (): Promise<void> => {
    await interleave()
    ledgers.push(structuredClone(swarm.topics))
  }
  let steps = Promise.resolve()
  let stepCount = 0
  const { share, allowsIncomplete } = pick(swarm.random, BACKUPS)
  swarm.journal.add({}, `a backup starts${allowsIncomplete ? ' with --allow-incomplete' : ''}`)
  const directory = await swarm.backups.take({
    allowsIncomplete,
    earlier: swarm.chance(0.5) ? swarm.lastBackup?.directory : undefined,
    async beforeRequest(path) {
      // The backup reads the metadata between its passes, where a change matters most.
      const isBetweenPasses = path.startsWith(API.getBackupMetadata.path)
      if ((isBetweenPasses || swarm.chance(share)) && stepCount++ < STEPS_DURING_BACKUP_MAX)
        steps = steps.then(step)
      // A step's failure is thrown after the backup.
      const ended = steps.catch(() => undefined)
      await (swarm.chance(isBetweenPasses ? 0.8 : 0.5) ? ended : delay(swarm.random.below(50)))
    },
  })
  swarm.journal.add({}, 'the backup ends')
  await steps
  invariant(!swarm.backups.isIncomplete(directory), 'a backup of an undamaged cluster omits nothing')
  swarm.lastBackup = { directory, ledgers }
}

export async function restore(swarm: Swarm, backup: Backup): Promise<void> {
  swarm.journal.add({}, 'the last backup is restored')
  await swarm.backups.restore(backup.directory)
  await swarm.reconnect()
  const { groups } = await swarm.request('listGroups')
  const versions = backup.ledgers.flat()
  swarm.topics = swarm.topics.map(({ name }) =>
    restoredTopic(
      versions.filter((topic) => topic.name === name),
      groups.filter(({ topic }) => topic === name),
    ),
  )
  swarm.featureLevel = (await swarm.request('getSettings')).feature_level
  swarm.leases = []
  swarm.lastBackup = undefined
  swarm.restoreCount++
}
