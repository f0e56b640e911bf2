import { delay } from '@sluice/foundation'
import { pick } from '../pick.js'
import { accountForJobs } from './checks/accounting.js'
import { checkIsolation, NOTHING } from './checks/isolation.js'
import { CLUSTER_COMMANDS } from './commands/cluster.js'
import { CLI_COMMANDS } from './commands/command-line.js'
import type { Action, Commands } from './commands/command.js'
import { COMPLETED_JOB_COMMANDS } from './commands/completed-jobs.js'
import { DEAD_LETTER_COMMANDS } from './commands/dead-letters.js'
import { createGroup, freeName, GROUP_COMMANDS } from './commands/groups.js'
import { SEARCH_COMMANDS } from './commands/job-search.js'
import { LIST_ORDER_COMMANDS } from './commands/list-orders.js'
import { JOB_COMMANDS } from './commands/jobs.js'
import { SEARCHED_JOB_COMMANDS } from './commands/searched-jobs.js'
import { REPLACEMENT_COMMANDS } from './commands/replacements.js'
import { SEEK_COMMANDS } from './commands/seeks.js'
import { TOPIC_COMMANDS } from './commands/topics.js'
import { INBOX_METHODS, workWithInbox } from './inbox-worker.js'
import { KAFKA_PRODUCERS, produceWithKafka } from './kafka-producer.js'
import { currentGroups, TOPIC_NAMES } from './ledger.js'
import type { TopicView } from './observation.js'
import { publish } from './publisher.js'
import { ignoreRejection, type Swarm } from './swarm.js'
import { work } from './worker.js'

export const COMMANDS: Commands = {
  ...TOPIC_COMMANDS,
  ...GROUP_COMMANDS,
  ...REPLACEMENT_COMMANDS,
  ...CLI_COMMANDS,
  ...SEEK_COMMANDS,
  ...JOB_COMMANDS,
  ...SEARCHED_JOB_COMMANDS,
  ...COMPLETED_JOB_COMMANDS,
  ...SEARCH_COMMANDS,
  ...LIST_ORDER_COMMANDS,
  ...DEAD_LETTER_COMMANDS,
  ...CLUSTER_COMMANDS,
}

/** The default is 3. Commands that erase the state which the others have built are rare. Those that seldom have a target weigh more. */
const WEIGHTS: Readonly<Record<string, number>> = {
  recreateTopic: 1,
  deleteEverywhere: 1,
  redriveAll: 6,
  redriveOne: 6,
  discard: 6,
  abandonReplacement: 6,
  cancelScheduled: 9,
  leaveGroup: 9,
  replaceGroup: 9,
  splitGroup: 9,
  deleteReplacedGroup: 9,
  restore: 9,
  raiseFeatureLevel: 9,
}
/** A replacement changes both the metadata and the partitions, which a backup captures separately. */
const BACKUP_WEIGHTS: typeof WEIGHTS = { ...WEIGHTS, replaceGroup: 50 }
/** These may fail a backup, or remove a topic from it. */
const NOT_DURING_BACKUP = new Set([
  'backUp',
  'restore',
  'crash',
  'jumpInTime',
  'recreateTopic',
  'deleteDeadLetterTopic',
])
const PAUSES_MS = [0, 0, 300, 2500]
const MISTAKE_SHARE = 0.4
const KAFKA_SHARE = 0.15
/** In the first topic only, so that a redelivered job often meets the inbox again. */
const INBOX_SHARE = 0.6
const DRAWS_MAX = 10

/** Publishes and handles some jobs, and returns the resulting observation. */
export async function runApplications(swarm: Swarm): Promise<readonly TopicView[]> {
  const { random } = swarm
  for (const topic of swarm.topics) {
    for (let count = random.below(4); count > 0; count--) {
      const producer = swarm.maybeOneOf(KAFKA_PRODUCERS, KAFKA_SHARE)
      await (producer === undefined ? publish(swarm, topic) : produceWithKafka(swarm, topic, producer))
    }
    if (topic.groups.length === 0) {
      await accountForJobs(swarm)
      await createGroup(swarm, topic, freeName(swarm, topic)!)
    }
    for (const group of topic.groups) {
      if (!swarm.chance(0.6)) continue
      const hasInbox = topic.name === TOPIC_NAMES[0] && currentGroups(topic).includes(group)
      const inbox = hasInbox ? swarm.maybeOneOf(INBOX_METHODS, INBOX_SHARE) : undefined
      await (inbox === undefined ? work(swarm, topic, group) : workWithInbox(swarm, topic, group, inbox))
    }
  }
  await delay(pick(random, PAUSES_MS))
  return accountForJobs(swarm)
}

/** Issues a random command, and sometimes undoes it. Takes and returns the latest observation. */
export async function runCommand(
  swarm: Swarm,
  views: readonly TopicView[],
  { isBackingUp = false } = {},
): Promise<readonly TopicView[]> {
  const names = Object.keys(COMMANDS)
    .filter((name) => swarm.enabled.has(name) && !(isBackingUp && NOT_DURING_BACKUP.has(name)))
    .flatMap((name) => Array<string>((isBackingUp ? BACKUP_WEIGHTS : WEIGHTS)[name] ?? 3).fill(name))
  const interleave = async (): Promise<void> => {
    await (swarm.chance(0.3)
      ? runApplications(swarm)
      : runCommand(swarm, await accountForJobs(swarm), { isBackingUp: true }))
  }
  for (let draws = 0; draws < DRAWS_MAX && names.length > 0; draws++) {
    const [name, view] = [pick(swarm.random, names), pick(swarm.random, views)]
    const group = swarm.oneOf(view.topic.groups)
    const action = group && COMMANDS[name]!(swarm, { ...view, group, views, interleave })
    if (action === undefined) continue
    const { isAccepted, after } = await perform(swarm, name, action, views)
    if (!isAccepted) return after
    swarm.pairs.add(view.topic.name, [name])
    // The model of a backup needs the state between any two commands.
    if (action.undo === undefined || isBackingUp || !swarm.chance(MISTAKE_SHARE)) return after
    await delay(pick(swarm.random, PAUSES_MS))
    return (await perform(swarm, `undoing ${name}`, action.undo(), await accountForJobs(swarm))).after
  }
  return views
}

async function perform(
  swarm: Swarm,
  name: string,
  { run, scope }: Action,
  before: readonly TopicView[],
): Promise<{ isAccepted: boolean; after: readonly TopicView[] }> {
  const isAccepted = (await run().then(() => true, ignoreRejection)) ?? false
  const after = await accountForJobs(swarm)
  for (const later of after) {
    const view = before.find(({ topic }) => topic === later.topic)
    if (view !== undefined)
      checkIsolation(isAccepted ? name : `the rejected ${name}`, isAccepted ? scope : NOTHING, view, later)
  }
  return { isAccepted, after }
}
