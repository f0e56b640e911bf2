import { expect, test } from '@jest/globals'
import { delay, SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { FIND_COORDINATOR, OFFSET_COMMIT } from '@sluice/kafka-protocol'
import { pick } from '../../../src/drills/pick.js'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import { cluster, onCleanup, sluice, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { recordWarnings } from './process-warnings.js'
import { type Bound, type Group, type Periods, RetentionModel } from './retention-model.js'

const SEQUENCE_COUNT = Number(process.env['RETENTION_SEQUENCES'] ?? 40)
const STEP_COUNT = 10
const SHORT_MS = 5000
/** Only the short period ends during a sequence. */
const PERIODS_MS = [SHORT_MS, SHORT_MS, 3_600_000, 30 * 86_400_000]
/** Covers the short period, a flush and a few checks. */
const DELETION_MS = 20_000

useCluster({ brokers: 1, env: { BROKER_RETENTION_CHECK_MS: '2000', BROKER_RETENTION_ACKED_MS_MIN: '1000' } })

/** A finished message or a dead letter that was stored at the last check. */
interface Stored {
  readonly topic: string
  readonly offset: number
  /** A time before the job finished. */
  readonly since: number
  readonly bound: () => Bound
  /** The group that wrote the dead letter. */
  readonly writer?: Group
}

/** Changes the retentions of one topic at random. After each step, jobs finish and fail, and the short period passes. */
class Sequence {
  readonly faults: { readonly rule: string; readonly steps: string }[] = []
  readonly deletedCounts = { finished: 0, failed: 0 }
  readonly #random: SeededRandom
  readonly #topic: string
  readonly #letterTopics: readonly string[]
  readonly #model: RetentionModel
  readonly #steps: string[] = []
  /** Acknowledges an offset, for each reader that is not a worker group. */
  readonly #readers = new Map<string, (offset: number) => Promise<unknown>>()
  #stored: readonly Stored[] = []

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
    this.#topic = `orders-${seed}`
    this.#letterTopics = [`${this.#topic}.dead`, `archive-${seed}`]
    this.#model = new RetentionModel(this.#topic)
  }

  async run(): Promise<void> {
    for (const topic of [this.#topic, ...this.#letterTopics]) {
      await sluice.createTopic(topic, { partitions: 1 })
      if (this.#random.below(2) === 0) await this.#alterTopic(topic, pick(this.#random, PERIODS_MS))
    }
    for (let count = 0; count < STEP_COUNT && this.faults.length === 0; count++) {
      const before = this.#stored.map(({ bound }) => bound())
      await this.#step()
      await this.#check(before)
      await this.#runJobs()
      await delay(DELETION_MS)
      await this.#check()
      await this.#checkTakesEffect()
    }
  }

  #step(): Promise<void> {
    const { running, existing } = this.#model
    if (running.length === 0) return this.#addGroup()
    const group = pick(this.#random, running)
    const alter = (topics: readonly string[]) => () =>
      this.#alterTopic(pick(this.#random, topics), pick(this.#random, [...PERIODS_MS, null]))
    return pick(this.#random, [
      alter([this.#topic]),
      alter(this.#letterTopics),
      alter([group.letterTopic]),
      () => this.#create(group, this.#periods()),
      () => this.#create(group, { ...group.asked }),
      () => this.#create(group, {}),
      () => this.#alterGroup(group),
      () => this.#move(group),
      () => this.#addGroup(),
      () => this.#addGroup(group),
      () => this.#deleteGroup(pick(this.#random, existing)),
      () => this.#deleteGroup(existing[0]!),
      () => (this.#random.below(3) === 0 ? this.#addKafkaGroup() : this.#toggleManualGroup()),
    ])()
  }

  #periods(): Periods {
    const keys = (['retentionAckedMs', 'deadLetterRetentionMs'] as const).filter(
      () => this.#random.below(3) > 0,
    )
    return Object.fromEntries(keys.map((key) => [key, pick(this.#random, PERIODS_MS)]))
  }

  async #alterTopic(topic: string, periodMs: number | null): Promise<void> {
    const change = { [topic === this.#topic ? 'retentionAckedMs' : 'retentionMs']: periodMs }
    this.#note(`alterTopic ${topic}`, change)
    await sluice.alterTopic(topic, change)
    this.#model.alterTopic(topic, periodMs)
  }

  async #addGroup(predecessor?: Group): Promise<void> {
    const name = `group-${this.#model.groups.length}`
    const deadLetterTopic = pick(this.#random, [this.#letterTopics[0]!, ...this.#letterTopics])
    const from = predecessor === undefined ? 'latest' : { group: predecessor.name }
    const group = this.#model.addGroup(name, deadLetterTopic, predecessor)
    await this.#create(group, this.#periods(), { from, deadLetterTopic, maxDeliveries: 1 })
  }

  async #create(group: Group, periods: Periods, options: object = {}): Promise<void> {
    this.#note(`create ${group.name}`, { ...options, ...periods })
    await sluice.queue(this.#topic, { group: group.name }).create({ ...options, ...periods })
    this.#model.ask(group, periods)
  }

  async #alterGroup(group: Group): Promise<void> {
    const periods = this.#periods()
    this.#note(`alter ${group.name}`, periods)
    await sluice.request('PATCH', `/groups/${group.name}`, {
      topic_name: this.#topic,
      max_deliveries: 1,
      retention_acked_ms: periods.retentionAckedMs,
      dead_letter_retention_ms: periods.deadLetterRetentionMs,
    })
    this.#model.ask(group, periods)
  }

  async #move(group: Group): Promise<void> {
    const deadLetterTopic = this.#letterTopics.find((topic) => topic !== group.letterTopic)!
    this.#model.move(group, deadLetterTopic)
    if (this.#random.below(3) > 0) return this.#create(group, this.#periods(), { deadLetterTopic })
    this.#note(`join ${group.name}`, { deadLetterTopic })
    await joinGroup(sluice, this.#topic, { group: group.name, dead_letter_topic: deadLetterTopic })
  }

  async #deleteGroup(group: Group): Promise<void> {
    // Deleting a successor first would leave its predecessor's jobs without a running group.
    const oldest = this.#model.existing.find(({ successor }) => successor === group)
    if (oldest !== undefined) return this.#deleteGroup(oldest)
    await this.#deregister(group.name)
    this.#model.deleteGroup(group)
  }

  async #deregister(group: string): Promise<void> {
    this.#note(`delete ${group}`, {})
    const { consumer_id } = await sluice.request('GET', `/topics/${this.#topic}/groups/${group}`)
    await sluice.request('POST', '/consumer/deregister', { topic: this.#topic, consumer_id, force: true })
  }

  async #toggleManualGroup(): Promise<void> {
    if (this.#readers.delete('ledger')) {
      await this.#deregister('ledger')
      this.#model.deleteReader('ledger')
      return
    }
    this.#note('join ledger', { ack: 'manual' })
    const { send } = await joinGroup(sluice, this.#topic, { group: 'ledger', ack: 'manual', start: 'latest' })
    this.#readers.set('ledger', async (offset) => {
      await send('consume', { max_messages: 100 })
      await send('ack', { partition: 1, offset })
    })
    this.#model.addReader('ledger')
  }

  async #addKafkaGroup(): Promise<void> {
    this.#note('commit', { kafkaGroup: this.#topic })
    const client = await WireClient.open(cluster.kafkaBrokers[0]!)
    onCleanup(() => client.socket.destroy())
    const commit = async (offset: number): Promise<void> => {
      const partitions = [{ partitionIndex: 0, committedOffset: offset + 1 }]
      const request = { groupId: this.#topic, generationIdOrMemberEpoch: -1 }
      await eventually(async () => {
        const { topics } = await client.send(OFFSET_COMMIT, 2, {
          ...request,
          topics: [{ name: this.#topic, partitions }],
        })
        expect(topics[0]!.partitions[0]!.errorCode).toBe(0)
      })
    }
    await client.send(FIND_COORDINATOR, 1, { key: this.#topic })
    await commit(-1)
    this.#readers.set('kafka', commit)
    this.#model.addReader('kafka')
  }

  /** Every running group completes one job, and fails another. */
  async #runJobs(): Promise<void> {
    const topic = this.#topic
    const since = Date.now()
    await sluice.publish(topic, 'fails')
    const { offset } = await sluice.publish(topic, 'completes')
    const stored: Stored[] = [{ topic, offset, since, bound: () => this.#model.finishedBound() }]
    for (const writer of this.#model.running) {
      const { letterTopic } = writer
      const member = await joinGroup(sluice, topic, { group: writer.name })
      const [failing, completing] = await member.take()
      const letterOffset = (await sluice.listOffsets(letterTopic))[0]!.end
      await member.settle('nack', [failing!])
      await member.settle('ack', [completing!])
      await eventually(async () => expect(await offsetsOf(letterTopic)).toContain(letterOffset))
      const bound = () => this.#model.letterBound(writer, letterTopic)
      stored.push({ topic: letterTopic, offset: letterOffset, since, bound, writer })
    }
    for (const acknowledge of this.#readers.values()) await acknowledge(offset)
    this.#stored = [...this.#stored, ...stored]
  }

  /** @param before the bounds before a step that has just run, under which a message may have been deleted too */
  async #check(before: readonly Bound[] = []): Promise<void> {
    const offsets = new Map<string, readonly number[]>()
    for (const topic of [this.#topic, ...this.#letterTopics]) offsets.set(topic, await offsetsOf(topic))
    this.#stored = this.#stored.filter(({ topic, offset, since, bound, writer }, i) => {
      if (offsets.get(topic)!.includes(offset)) return true
      const { ms, rule } = bound()
      if (Date.now() - since < Math.min(ms, before[i]?.ms ?? ms)) this.#fail(rule)
      this.deletedCounts[writer === undefined ? 'finished' : 'failed']++
      return false
    })
  }

  /** Keeping everything would satisfy the bounds, so the periods that running groups have given must also end. */
  async #checkTakesEffect(): Promise<void> {
    const { running, existing } = this.#model
    for (const { topic, writer, bound } of this.#stored) {
      const hasPeriod =
        writer?.letterTopic === topic && running.includes(writer) && writer.letterMs.has(topic)
      if (hasPeriod && writer.asked.deadLetterRetentionMs === SHORT_MS && bound().ms === SHORT_MS)
        this.#fail('failed: kept beyond every period')
    }
    if (existing.every(({ finishedMs, isSuspended }) => finishedMs === undefined || isSuspended === true))
      return
    const { retentionAckedMs = Infinity } = await sluice.describeTopic(this.#topic)
    const { ms, rule } = this.#model.finishedBound()
    if (retentionAckedMs !== ms) this.#fail(`${rule}, but the topic shows ${retentionAckedMs}`)
  }

  #note(call: string, options: object): void {
    this.#steps.push(`${call} ${JSON.stringify(options).replaceAll('"', '')}`)
  }

  #fail(rule: string): void {
    if (this.faults.length === 0) this.faults.push({ rule, steps: this.#steps.join('; ') })
  }
}

async function offsetsOf(topic: string): Promise<readonly number[]> {
  const { messages } = await sluice.request('GET', `/topics/${topic}/messages?max_messages=100`)
  return (messages as readonly { readonly offset: number }[]).map(({ offset }) => offset)
}

test("no message is deleted before the longer of its topic's own period and its group's, whatever changes them", async () => {
  const takeWarnings = recordWarnings()
  const firstSeed = Number(process.env['SLUICE_TEST_SEED'] ?? 1) * 1000
  const sequences = Array.from({ length: SEQUENCE_COUNT }, (_, i) => new Sequence(firstSeed + i))
  await Promise.all(sequences.map((sequence) => sequence.run()))
  expect(sequences.flatMap(({ faults }) => faults)).toEqual([])
  expect(takeWarnings().filter((text) => !text.startsWith('SLUICE_RETENTION_'))).toEqual([])
  for (const state of ['finished', 'failed'] as const)
    expect(sequences.filter(({ deletedCounts }) => deletedCounts[state] > 0).length).toBeGreaterThan(
      SEQUENCE_COUNT / 4,
    )
})
