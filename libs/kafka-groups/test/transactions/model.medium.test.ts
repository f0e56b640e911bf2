import { expect, test } from '@jest/globals'
import { invariant, SeededRandom } from '@sluice/foundation'
import type { Beginning, Ending, ProducerEpoch } from '../../src/index.js'
import { LoggedTable } from './logged-table.js'

type EndingOutcome = Ending['outcome']
type Ref = Pick<Beginning, 'producerId' | 'epoch' | 'number'>
/** A process that the scheduler may suspend, or kill, at every `yield`. */
type Task<Result = void> = Generator<undefined, Result, undefined>

interface Write {
  outcome?: EndingOutcome
}

/** A transaction as its producer sees it. */
interface Attempt {
  readonly writes: Write[]
  requested?: EndingOutcome
}

const ID = 'processor'
const NAMES = [1, 2, 'group'] as const
const STEP_MS = 20
const TIMEOUT_MS = 3000

/** A partition or a group, for a single producer id. */
class Participant {
  open: (Ref & { readonly writes: Write[] }) | undefined
  #number = 0

  begin(ref: Ref): boolean {
    if (ref.number > this.#number) {
      this.end(ref, 'abort')
      this.open = { ...ref, writes: [] }
    }
    return this.open?.number === ref.number && this.open.epoch === ref.epoch
  }

  end({ number }: Ref, outcome: EndingOutcome): void {
    if (number < this.#number) return
    for (const write of this.open?.writes ?? []) write.outcome = number === this.#number ? outcome : 'abort'
    this.open = undefined
    this.#number = number
  }
}

/** Producers of one transactional id, under failovers, clock jumps, and delayed or repeated messages. */
class World {
  readonly attempts: Attempt[] = []
  readonly #random: SeededRandom
  readonly #host = new LoggedTable()
  readonly #participants = new Map<number | string, Participant>(
    NAMES.map((name) => [name, new Participant()]),
  )
  readonly #tasks = new Set<Task>()
  #delayed: { readonly at: number; readonly deliver: () => unknown }[] = []
  #committedCount = 0
  /** The highest epoch that a producer has received. */
  #epoch = -1
  #producerCount = 0
  #isHealed = false

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
  }

  step(): void {
    const host = this.#host
    host.advance(STEP_MS)
    for (const ending of host.endings.splice(0)) this.#tasks.add(this.#sendEnd(ending, host.table))
    if (this.#chance(2)) this.#commitSome()
    if (!this.#isHealed && (this.#producerCount === 0 || this.#chance(300))) this.#tasks.add(this.#producer())
    if (this.#chance(4)) this.#tasks.add(this.#askIfOpen(this.#pick()))
    const due = this.#delayed.filter(({ at }) => at <= host.now)
    this.#delayed = this.#delayed.filter(({ at }) => at > host.now)
    for (const { deliver } of due) deliver()
    for (const task of this.#tasks)
      if (!this.#chance(4) && task.next().done === true) this.#tasks.delete(task)
  }

  /** Loses some uncommitted records, and loads the others on a broker with a different clock. */
  crash(): void {
    this.#commitSome()
    this.#host.log.length = this.#committedCount
    this.#host.skewMs += this.#random.below(7_200_000) - 3_600_000
    this.#host.now++
    this.#host.reload()
  }

  /** Stops the producers, waits for all transactions to end, and returns those that were torn or wrongly committed. */
  settle(): Attempt[] {
    this.#isHealed = true
    const isOpen = (): boolean =>
      this.#host.table.unfinishedIds().length > 0 ||
      [...this.#participants.values()].some(({ open }) => open !== undefined)
    for (let count = 0; isOpen() || this.#producerCount > 0; count++) {
      invariant(count < 2000, 'every transaction ends')
      this.step()
    }
    return this.attempts.filter(
      ({ writes, requested }) =>
        !writes.every(({ outcome }) => outcome === 'abort') &&
        !(requested === 'commit' && writes.every(({ outcome }) => outcome === 'commit')),
    )
  }

  *#producer(): Task {
    this.#producerCount++
    const connection = { connectedAt: this.#host.now }
    let producer = yield* this.#init(undefined)
    while (producer !== undefined && !this.#isHealed && (yield* this.#transact(producer, connection)))
      if (this.#chance(8)) producer = yield* this.#init(producer)
    this.#producerCount--
  }

  *#init(current: ProducerEpoch | undefined): Task<ProducerEpoch | undefined> {
    const epochBefore = this.#epoch
    for (;;) {
      const result = this.#host.table.init(ID, { principal: '', timeoutMs: TIMEOUT_MS, current })
      if (!(yield* this.#confirm()) || result.kind === 'busy' || this.#chance(5)) continue
      if (result.kind === 'rejected') return undefined
      invariant(result.epoch > epochBefore, 'no epoch is assigned twice')
      invariant((current?.epoch ?? epochBefore) === epochBefore, 'a fenced producer gets no new epoch')
      this.#epoch = Math.max(this.#epoch, result.epoch)
      return result
    }
  }

  /** Returns false if the producer is fenced, or dies. */
  *#transact(producer: ProducerEpoch, connection: { connectedAt: number }): Task<boolean> {
    const attempt: Attempt = { writes: [] }
    this.attempts.push(attempt)
    do {
      const name = this.#pick()
      if (!(yield* this.#add({ ...producer, ...connection }, name))) return false
      yield
      const { open } = this.#participants.get(name)!
      if (open?.epoch !== producer.epoch || this.#chance(40)) return false
      const write = {}
      open.writes.push(write)
      attempt.writes.push(write)
    } while (!this.#chance(2))
    const outcome = this.#chance(3) ? 'abort' : 'commit'
    // The writes of a producer that is fenced by now must not be committed.
    if (producer.epoch === this.#epoch) attempt.requested = outcome
    for (;;) {
      const request = { ...producer, ...connection, outcome } as const
      if (this.#chance(4)) this.#delay(() => this.#host.table.end(ID, request))
      else {
        const { table } = this.#host
        const { kind } = table.end(ID, request)
        if ((yield* this.#confirm()) && kind === 'rejected') return false
        while (table === this.#host.table && table.describe(ID)!.state.startsWith('Prepare')) yield
        if (table === this.#host.table && kind === 'decided') break
      }
      yield
      connection.connectedAt = this.#host.now
    }
    invariant(
      attempt.writes.every((write) => write.outcome === outcome),
      'an acknowledged outcome has reached every participant',
    )
    return true
  }

  *#add(producer: ProducerEpoch & { readonly connectedAt: number }, name: number | string): Task<boolean> {
    const participant = this.#participants.get(name)!
    const added =
      typeof name === 'number' ? { partitions: [name], groups: [] } : { partitions: [], groups: [name] }
    for (;;) {
      const result = this.#host.table.add(ID, {
        ...producer,
        ...added,
        topics: [],
        principal: '',
        retriesEnd: true,
      })
      if (result.kind === 'added' && result.mayBeginEarly) participant.begin(result.beginning)
      if (yield* this.#confirm()) {
        if (result.kind === 'rejected') return false
        if (result.kind === 'busy') continue
        this.#delay(() => participant.begin(result.beginning))
        if (participant.begin(result.beginning)) return true
      }
      while (!this.#chance(8)) yield
    }
  }

  *#sendEnd(ending: Ending, table: LoggedTable['table']): Task {
    if (table !== this.#host.table || !(yield* this.#confirm())) return
    for (const name of [...ending.partitions, ...ending.groups]) {
      const end = (): void => this.#participants.get(name)!.end(ending, ending.outcome)
      end()
      this.#delay(end)
      yield
      if (table !== this.#host.table) return
    }
    table.complete(ending)
  }

  *#askIfOpen(name: number | string): Task {
    const participant = this.#participants.get(name)!
    const { open } = participant
    if (open === undefined) return
    yield
    const outcome = this.#host.table.outcomeFor({
      transactionalId: ID,
      producerId: String(open.producerId),
      number: open.number,
      participant: name,
    })
    if ((yield* this.#confirm()) && outcome !== 'pending') this.#delay(() => participant.end(open, outcome))
  }

  /** Waits until the records so far are committed. Returns false if the coordinator crashes first. */
  *#confirm(): Task<boolean> {
    const { table, log } = this.#host
    const count = log.length
    do yield
    while (table === this.#host.table && this.#committedCount < count)
    return table === this.#host.table
  }

  #commitSome(): void {
    this.#committedCount += this.#random.below(this.#host.log.length - this.#committedCount + 1)
  }

  #delay(deliver: () => unknown): void {
    this.#delayed.push({ at: this.#host.now + STEP_MS * this.#random.below(50), deliver })
  }

  #chance(oneIn: number): boolean {
    return this.#random.below(oneIn) === 0
  }

  #pick(): number | string {
    return NAMES[this.#random.below(NAMES.length)]!
  }
}

const seeds = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1)

test.each(seeds(5))('seed %i: transactions are atomic, at whichever step the coordinator crashes', (seed) => {
  for (let crashAt = 0; crashAt < 120; crashAt++) {
    const world = new World(seed)
    for (let step = 0; step < crashAt + 60; step++) {
      world.step()
      if (step === crashAt) world.crash()
    }
    expect({ crashAt, faults: world.settle() }).toEqual({ crashAt, faults: [] })
  }
})

test.each(seeds(20))('seed %i: transactions are atomic under repeated crashes', (seed) => {
  const world = new World(seed)
  const random = new SeededRandom(seed + 1000)
  for (let step = 0; step < 8000; step++) {
    world.step()
    if (random.below(50) === 0) world.crash()
  }
  expect(world.settle()).toEqual([])
  expect(world.attempts.filter(({ writes }) => writes[0]?.outcome === 'commit').length).toBeGreaterThan(20)
})
