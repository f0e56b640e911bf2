import { beforeAll, expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import * as current from '@sluice/metadata'
import { pick } from '../../src/drills/pick.js'
import { nativeRequire } from '../../src/harness/drivers/packages.js'
import { releasedBuild } from '../../src/harness/mixed/build.js'

const SEEDS = Array.from({ length: 150 }, (_, i) => i + 1)
const COMMAND_COUNT = 40
const SOURCES = ['orders', 'refunds']
const LETTER_TOPICS = ['orders.dead', 'archive', 'refunds']
const GROUPS = ['billing', 'mail']
const RETRY = { delayMs: 0, growth: 'fixed', delayMsMax: 1, jitter: false }
const RAISE = { kind: 'raise-held-level', level: current.FEATURES.max }

type Command = Readonly<Record<string, unknown>>

let released: typeof current
/** Version 0.10.0 is the last one that enforces the retentions of level 10. */
let lastAtLevel10: { groupFailureRetentionMsOf: typeof failurePeriodOf }

beforeAll(() => {
  // Jest's own loader would give a release the current versions of the packages that it imports.
  released = nativeRequire(releasedBuild('0.9.0').root)('@sluice/metadata')
  lastAtLevel10 = nativeRequire(releasedBuild('0.10.0').root)('@sluice/metadata')
}, 120_000)

function apply(build: typeof current, state: current.MetadataState, command: Command): unknown {
  return state.apply(state.version + 1, build.parseMetadataCommand({ v: 1, at: 1, ...command })).result
}

/** Returns the commands of a random request that can affect a retention or a pause. */
function randomRequest(random: SeededRandom, state: current.MetadataState): readonly Command[] {
  const some = (values: Command) =>
    Object.fromEntries(Object.entries(values).filter(() => random.below(2) === 0))
  const period = () => pick(random, [1000, 2000, 3000])
  const [topic, groupName] = [pick(random, SOURCES), pick(random, GROUPS)]
  const anyTopic = pick(random, [...SOURCES, ...LETTER_TOPICS])
  const settings = some({
    retentionMs: pick(random, [period(), null]),
    retentionAckedMs: pick(random, [period(), null]),
  })
  const place = some({
    deadLetterTopic: pick(
      random,
      LETTER_TOPICS.filter((name) => name !== topic),
    ),
  })
  const change = { ...place, ...some({ retentionAckedMs: period(), deadLetterRetentionMs: period() }) }
  const terms = { leaseMs: 1000, deliveriesMax: 1, deadLetterTopic: `${topic}.dead`, retry: RETRY }
  const id = state.toJSON().nextIds.consumer
  const group = state.consumerOfGroup(topic, groupName)
  const other = state.consumerOfGroup(
    topic,
    GROUPS.find((name) => name !== groupName)!,
  )
  const register = (leases: Command, fields: Command = {}) => ({
    kind: 'register-consumer',
    topic,
    start: 'earliest',
    ack: 'each',
    leases: { ...terms, ...leases },
    isEphemeral: true,
    ...fields,
  })
  const name = { kind: 'name-consumer', id, topic, groupName, otherTopics: SOURCES }
  const createQueue = (member: Command) => ({
    kind: 'create-queue',
    groupName,
    topics: [{ topic, ...member }],
    start: 'earliest',
    change,
  })
  const ofGroup: readonly (readonly Command[])[] =
    group !== undefined
      ? [
          [createQueue({})],
          [{ kind: 'alter-consumer', id: group.id, topic, change }],
          [{ kind: 'pause-consumer', id: group.id, topic, isPaused: random.below(2) === 0 }],
          [{ kind: 'deregister', actor: 'consumer', id: group.id, topic }],
        ]
      : [
          state.topic(topic) === undefined
            ? [createQueue({ newTerms: { ...terms, ...change } })]
            : [register(change), createQueue({ preparedId: id })],
          [register(place), name],
          [register({}, { ack: 'manual' }), name],
          other?.leases === undefined
            ? [register(place, { isEphemeral: undefined })]
            : [
                register(place, { start: 'group', predecessorId: other.id }),
                { kind: 'begin-takeover', id: other.id, topic },
                name,
              ],
        ]
  return pick(random, [
    ...ofGroup,
    ...ofGroup,
    [{ kind: 'create-topic', topic: anyTopic, partitions: 1, settings }],
    [{ kind: 'create-topic', topic: anyTopic, partitions: 1 }],
    [{ kind: 'alter-topic', topic: anyTopic, settings }],
    [{ kind: 'alter-topic', topic: anyTopic, settings }],
    random.below(4) === 0
      ? [{ kind: 'delete-topic', topic: anyTopic }]
      : [{ kind: 'change-settings', deadAfterMs: {}, defaultRetention: settings }],
  ])
}

/** Returns two empty clusters at level 10, of 0.9.0 and of this version. */
function newStates(): readonly [current.MetadataState, current.MetadataState] {
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
  const settings = { ...released.DEFAULT_SETTINGS, replicationFactor: 1 }
  const start = (build: typeof current): current.MetadataState => {
    const state = new build.MetadataState()
    apply(build, state, { kind: 'bootstrap', clusterId: 'c', brokers, settings })
    apply(build, state, { kind: 'update-broker', ...brokers[0], features: current.FEATURES })
    return state
  }
  return [start(released), start(current)]
}

/** Applies the same random requests with 0.9.0 and with this version, and returns the state that 0.9.0 has written. */
function stateOfRelease(random: SeededRandom): current.MetadataState {
  const [old, own] = newStates()
  for (let count = 0; count < COMMAND_COUNT; count++)
    for (const command of randomRequest(random, own)) {
      expect(apply(current, own, command)).toEqual(apply(released, old, command))
      expect(own.toJSON()).toEqual(old.toJSON())
    }
  return reloaded(old)
}

function reloaded(state: current.MetadataState): current.MetadataState {
  return current.MetadataState.fromJSON(JSON.parse(JSON.stringify(state)))
}

function failurePeriodOf(
  state: current.MetadataState,
  group: current.ConsumerInfo,
  topic: current.TopicInfo,
): number | undefined {
  return state.settings.featureLevel === 10
    ? lastAtLevel10.groupFailureRetentionMsOf(state, group, topic)
    : current.groupFailureRetentionMsOf(group, topic)
}

/** Returns the age at which each topic and each group deletes something, by a name for the rule. */
function periodsOf(state: current.MetadataState): ReadonlyMap<string, number> {
  const periods = state
    .topics()
    .flatMap((topic) => [
      [`${topic.name}: finished`, topic.settings.retentionAckedMs],
      [`${topic.name}: dead letters`, topic.settings.retentionMs],
      [`${topic.name}: all`, current.settingsForTrimming(topic).retentionMs],
      ...Array.from(state.groupConsumers(), (group) => [
        `${topic.name}: consumer ${group.id}`,
        failurePeriodOf(state, group, topic),
      ]),
    ]) as readonly (readonly [string, number | undefined])[]
  return new Map(periods.map(([rule, ms]) => [rule, ms ?? Infinity]))
}

test('level 10 derives the retentions and pauses of 0.9.0, and raising the level shortens no retention', () => {
  let lengthenedCount = 0
  for (const seed of SEEDS) {
    const state = stateOfRelease(new SeededRandom(seed))
    const before = periodsOf(state)
    expect(apply(current, state, RAISE)).toEqual({ featureLevel: RAISE.level })
    const after = [...periodsOf(state)]
    expect({ seed, shortened: after.filter(([rule, ms]) => ms < before.get(rule)!) }).toEqual({
      seed,
      shortened: [],
    })
    if (after.some(([rule, ms]) => ms > before.get(rule)!)) lengthenedCount++
  }
  expect(lengthenedCount).toBeGreaterThan(0)
}, 120_000)

test('after the raise, a replica that loads a snapshot before each command stays equal to one that never does', () => {
  for (const seed of SEEDS.slice(0, 50)) {
    const random = new SeededRandom(seed)
    const state = stateOfRelease(random)
    for (let count = 0; count < COMMAND_COUNT; count++)
      for (const command of count === 0 ? [RAISE] : randomRequest(random, state)) {
        const loaded = reloaded(state)
        expect(apply(current, loaded, command)).toEqual(apply(current, state, command))
        expect(loaded.toJSON()).toEqual(state.toJSON())
      }
  }
}, 120_000)

/** A consumer that may have written dead letters to a topic. */
interface Writer {
  readonly topic: string
  readonly consumerId: number
  readonly letterTopic: string
}

/** Returns the rules by which this version would delete a finished message or a dead letter before 0.9.0 does. */
function earlierDeletions(
  old: current.MetadataState,
  own: current.MetadataState,
  writers: readonly Writer[],
): readonly string[] {
  const { letterRetentionMsOf } = released as unknown as {
    letterRetentionMsOf: (state: current.MetadataState, writer: Writer, setting: string) => number | undefined
  }
  const finished = own.topics().filter(({ name, settings }) => {
    const oldTopic = old.topic(name)!
    // On 0.9.0, the period of a deleted group could also outlast the topic's own.
    const ownMs = oldTopic.ownRetention?.retentionAckedMs ?? Infinity
    const periodsMs = Array.from(
      old.consumersOf(name),
      (id) => old.consumer(id)!.leases?.retentionAckedMs ?? 0,
    )
    const keptMs = Math.min(oldTopic.settings.retentionAckedMs ?? Infinity, Math.max(ownMs, ...periodsMs))
    return (settings.retentionAckedMs ?? Infinity) < keptMs
  })
  const failed = writers.filter((writer) => {
    const [oldTopic, ownTopic] = [old.topic(writer.letterTopic)!, own.topic(writer.letterTopic)!]
    const oldMs = Math.min(
      letterRetentionMsOf(old, writer, 'deadLetterRetentionMs') ?? Infinity,
      oldTopic.settings.retentionMs ?? Infinity,
    )
    const ownMs = Math.min(
      current.failureRetentionMsOf(own, writer, ownTopic) ?? Infinity,
      ownTopic.settings.retentionMs ?? Infinity,
    )
    // The longer period of an unrelated group also kept dead letters on 0.9.0, which their owner had not asked for.
    const askedMs = old.consumer(writer.consumerId)?.leases?.deadLetterRetentionMs ?? 0
    return own.successorOf(writer.topic, writer.consumerId) === undefined && ownMs < Math.min(oldMs, askedMs)
  })
  return [
    ...finished.map(({ name }) => `finished in ${name}`),
    ...failed.map((writer) => JSON.stringify(writer)),
  ]
}

test('after the level is raised at any point, nothing that 0.9.0 kept for its owner is deleted earlier', () => {
  const faults: string[] = []
  for (let seed = 1; seed <= 1000 && faults.length < 3; seed++) {
    const random = new SeededRandom(seed)
    const [old, own] = newStates()
    const raisedAt = random.below(COMMAND_COUNT / 2)
    const history: Command[] = []
    let writers: readonly Writer[] = []
    for (let count = 0; count < COMMAND_COUNT; count++) {
      if (count === raisedAt) history.push(apply(current, own, RAISE) as Command)
      for (const command of randomRequest(random, own)) {
        apply(released, old, command)
        apply(current, own, command)
        history.push(command)
      }
      const writing = own
        .toJSON()
        .consumers.flatMap(({ id, topic, leases, isEphemeral }) =>
          leases === undefined || isEphemeral
            ? []
            : [{ topic, consumerId: id, letterTopic: leases.deadLetterTopic }],
        )
      const distinct = new Map([...writers, ...writing].map((writer) => [JSON.stringify(writer), writer]))
      writers = [...distinct.values()].filter(({ letterTopic }) => own.topic(letterTopic) !== undefined)
      const rules = earlierDeletions(old, own, writers)
      if (rules.length === 0) continue
      faults.push(
        `seed ${seed}: ${rules.join()} after ${history.map((one) => JSON.stringify(one)).join('\n')}`,
      )
      break
    }
  }
  expect(faults).toEqual([])
}, 120_000)
