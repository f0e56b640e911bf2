import type { RedriveRequest } from '@sluice/contracts'
import { BrokerError, DEAD_LETTER_HEADERS, headerTextOf } from '@sluice/domain'
import { delay, Task } from '@sluice/foundation'
import { consumerIdOfGroup, isOrReplaces } from '@sluice/metadata'
import { GroupNotFound } from '../group-not-found.js'
import type { DeadLetterLog, Letter } from './dead-letter-log.js'
import { claimLetters } from './letter-claims.js'
import { dropFailures, redeliver } from './redeliver.js'
import type { RedriveParts } from './redrive-parts.js'
import type { RedriveRouter, Route } from './redrive-router.js'

export interface RedriveCounts {
  moved: number
  republished: number
  /** The number of messages that could not be redriven, and stay in the dead-letter topic. */
  skipped: number
  /** Why the first skipped dead letter could not be redriven. */
  skipReason: BrokerError | undefined
}

/** A request stops after this time, and reports how many dead letters remain. */
const REQUEST_MS = 10_000
/** This many dead letters are redriven, and then deleted, together. */
const MOVED_AT_ONCE = 100
/** The page size when dead letters are only inspected, as in a dry run. */
const SCANNED_AT_ONCE = 10_000

/**
 * Executes one redrive request. It reads the dead letters in pages, has `RedriveRouter` choose the route of each, and
 * then redelivers and removes them in steps, until it reaches the request's limit or its deadline. Unless it has been
 * discarded, a dead letter is removed only after its original message is available to the consumer again, or a copy is
 * stored elsewhere.
 */
export class RedriveRun {
  readonly counts: RedriveCounts = { moved: 0, republished: 0, skipped: 0, skipReason: undefined }
  readonly #parts: RedriveParts
  readonly #request: RedriveRequest
  readonly #router: RedriveRouter
  readonly #deadline: number
  readonly #task: Task

  constructor(parts: RedriveParts, request: RedriveRequest, router: RedriveRouter) {
    this.#parts = parts
    this.#request = request
    this.#router = router
    this.#deadline = parts.clock.monotonic() + REQUEST_MS
    this.#task = new Task('redrive', { owner: request.topic })
  }

  /**
   * Redrives the dead letter at an offset, or only counts it in a dry run.
   * @throws BrokerError with the reason when it cannot be redriven
   */
  async moveOne(log: DeadLetterLog, offset: number): Promise<void> {
    const { isDryRun } = this.#request
    const { letter, remove } = await log.find(offset)
    if (!this.#isSelected(letter))
      throw new BrokerError(
        'GROUP_MISMATCH',
        `The message at offset ${offset} of ${letter.partition.name} is not a dead letter of group ${this.#request.group!}.`,
        { field: 'group' },
      )
    const planned = [await this.#router.routeOf(letter)]
    const [route] = isDryRun ? planned : await redeliver(this.#parts, this.#router, planned)
    if (route!.kind === 'skip') throw route!.reason()
    this.#count(route!)
    if (isDryRun) return
    await remove()
    if (route!.kind === 'remove')
      throw new BrokerError(
        'OFFSET_OUT_OF_RANGE',
        `The message at offset ${offset} of ${letter.partition.name} has been discarded.`,
        { field: 'offset' },
      )
    await this.#dropRepublished([route!])
  }

  async preview(logs: readonly DeadLetterLog[]): Promise<void> {
    for (const log of logs)
      for await (const { routes } of this.#pages(log, () => SCANNED_AT_ONCE))
        for (const route of routes) if (this.#room > 0) this.#count(route)
  }

  /**
   * Redrives each partition of the dead-letter topic from its start. Messages that cannot be redriven are appended to
   * the dead-letter topic again. A partition in which no message can be redriven is not changed.
   * @throws BrokerError with the reason for the first message, if no partition has a message that can be redriven
   */
  async moveAll(logs: readonly DeadLetterLog[]): Promise<void> {
    let hasDrained = false
    for (const log of logs) {
      if (!(await this.#hasMovable(log))) continue
      hasDrained = true
      await this.#drain(log)
    }
    if (!hasDrained && this.counts.skipReason !== undefined) throw this.counts.skipReason
  }

  /**
   * Redrives the dead letters of the request's group. All other messages, and the skipped ones, keep their offsets.
   * @throws BrokerError with the reason for the first dead letter, if none can be redriven
   */
  async moveSelected(logs: readonly DeadLetterLog[]): Promise<void> {
    for (const log of logs)
      for await (const { routes } of this.#pages(log, () => SCANNED_AT_ONCE))
        for (const rest = [...routes]; rest.length > 0 && this.#mayContinue;) {
          const step = rest.splice(0, this.#stepSize)
          log.checkRemovable(movedOffsets(step))
          await this.#move(step, (taken) => log.remove(movedOffsets(taken)))
        }
    if (this.counts.moved === 0 && this.counts.skipReason !== undefined) throw this.counts.skipReason
  }

  /**
   * Checks that a redrive which found no dead letter of the group may report that there are none.
   * @throws BrokerError TIMEOUT if the search was cut short; GROUP_NOT_FOUND if no current or replaced group has the
   * name
   */
  checkSelection(group: string): void {
    if (this.counts.moved + this.counts.skipped > 0) return
    if (!this.#mayContinue)
      throw new BrokerError(
        'TIMEOUT',
        `Found no dead letter of group ${group} within ${REQUEST_MS} ms. Redrive the older dead letters first, or retry the group's failed jobs.`,
        { outcome: 'no' },
      )
    for (const consumer of this.#parts.metadata.state.groupConsumers())
      if ([consumer, ...(consumer.predecessors ?? [])].some(({ groupName }) => groupName === group)) return
    throw new GroupNotFound(group)
  }

  get #mayContinue(): boolean {
    return this.#room > 0 && this.#parts.clock.monotonic() < this.#deadline
  }

  get #stepSize(): number {
    return Math.min(this.#room, MOVED_AT_ONCE, this.#request.rate ?? MOVED_AT_ONCE)
  }

  get #room(): number {
    return this.#request.messagesMax - this.counts.moved
  }

  /**
   * Returns whether the partition has a message that can be redriven. If it has none, its messages are counted as
   * skipped.
   */
  async #hasMovable(log: DeadLetterLog): Promise<boolean> {
    let first: Route | undefined
    let count = 0
    for await (const { routes } of this.#pages(log, () => (count === 0 ? 1 : SCANNED_AT_ONCE))) {
      if (routes.some(({ kind }) => kind !== 'skip')) return true
      first ??= routes[0]
      count += routes.length
    }
    if (first !== undefined) this.#count(first, count)
    return false
  }

  async #drain(log: DeadLetterLog): Promise<void> {
    let hasPinned = false
    for await (const { routes, next } of this.#pages(log, () => this.#stepSize))
      await this.#move(routes, async (taken) => {
        const pinned = await this.#requeueSkipped(log, taken)
        hasPinned ||= pinned.length > 0
        if (!hasPinned) return log.trim(next)
        return log.remove(
          taken.flatMap(({ letter }) => (pinned.includes(letter) ? [] : letter.record.offset)),
        )
      })
  }

  /**
   * Appends the skipped dead letters to their topic again.
   * @returns the dead letters that must keep their offsets instead, because another redrive has claimed them at those
   *   offsets, and may have republished them
   */
  async #requeueSkipped(log: DeadLetterLog, routes: readonly Route[]): Promise<readonly Letter[]> {
    const skipped = routes.flatMap(({ kind, letter }) => (kind === 'skip' ? letter : []))
    const denials = await claimLetters(
      this.#parts,
      skipped.filter(({ origin }) => origin !== undefined),
      'requeue',
    )
    for (const letter of skipped) if (!denials.has(letter)) await log.reappend(letter)
    return skipped.filter((letter) => denials.get(letter) === 'contested')
  }

  /** Redelivers dead letters, removes them, and then waits for as long as the request's rate demands. */
  async #move(routes: readonly Route[], remove: (taken: readonly Route[]) => Promise<void>): Promise<void> {
    const { clock } = this.#parts
    const { rate } = this.#request
    const startedMs = clock.monotonic()
    const movedBefore = this.counts.moved
    const taken = await redeliver(this.#parts, this.#router, routes)
    for (const route of taken) this.#count(route)
    await remove(taken)
    await this.#dropRepublished(taken)
    const dueMs = rate === undefined ? 0 : ((this.counts.moved - movedBefore) * 1000) / rate
    const waitMs = dueMs - (clock.monotonic() - startedMs)
    if (waitMs > 0) await delay(waitMs)
  }

  /**
   * Returns whether a dead letter belongs to the request's group, if it names one. A dead letter belongs to the group
   * in which its job failed, to the job's owner, and to the groups that the owner has replaced.
   */
  #isSelected(letter: Letter): boolean {
    const { group } = this.#request
    if (group === undefined) return true
    if (letter.origin === undefined) return false
    if (headerTextOf(letter.record, DEAD_LETTER_HEADERS.group) === group) return true
    const original = this.#router.originalOf(letter)
    const { state } = this.#parts.metadata
    const owner = original && state.consumer(original.consumerId)
    const id = owner && consumerIdOfGroup(state, owner.topic, group)
    return id !== undefined && isOrReplaces(owner!, id)
  }

  #dropRepublished(routes: readonly Route[]): Promise<void> {
    const letters = routes.flatMap(({ kind, letter }) => (kind === 'republish' ? letter : []))
    return dropFailures(
      this.#parts,
      letters.flatMap((letter) => this.#router.originalOf(letter) ?? []),
    )
  }

  #count(route: Route, count = 1): void {
    if (route.kind === 'skip') {
      this.counts.skipped += count
      this.counts.skipReason ??= route.reason()
    } else if (route.kind !== 'remove') this.counts.moved += count
    if (route.kind === 'republish') this.counts.republished += count
  }

  /** Yields the routes page by page, until the request reaches its message limit or its deadline. */
  async *#pages(
    log: DeadLetterLog,
    size: () => number,
  ): AsyncGenerator<{ readonly routes: readonly Route[]; readonly next: number }> {
    for (let offset = log.from; offset < log.to && this.#mayContinue;) {
      const { letters, next } = await log.read(offset, size())
      const routes: Route[] = []
      for (const letter of letters) {
        if (this.#task.isDue()) await this.#task.yield()
        if (this.#isSelected(letter)) routes.push(await this.#router.routeOf(letter))
      }
      yield { routes, next }
      offset = log.firstKept(next)
    }
  }
}

function movedOffsets(routes: readonly Route[]): readonly number[] {
  return routes.flatMap(({ kind, letter }) => (kind === 'skip' ? [] : letter.record.offset))
}
