import type { PassRequest } from './consume-request.js'
import type { Watch } from './long-poll.js'

/** The most requests of a line that ask the brokers at once, while there is a backlog. */
const TURNS_MAX = 256

interface Line {
  /** The functions that give the waiting requests their turn, oldest first. */
  readonly waiting: Set<() => void>
  readonly turnsMin: number
  readonly forget: () => void
  /** At least `turnsMin` while any request is waiting. */
  turnCount: number
  joinCount: number
  /** The latest pass, unless a request has received messages or has failed since. */
  lastPass: { readonly joinCount: number; readonly isEmpty: Promise<boolean> } | undefined
}

/**
 * Lines up the waiting consume requests that could receive the same messages. Only those that have a turn ask the
 * brokers, so neither an idle line nor a new message costs more with a longer line (ADR 99).
 */
export class WaitingLines {
  readonly #lines = new Map<string, Line>()

  /** @param turnsMin how many requests of a new line may ask the brokers while there are no messages */
  join(request: PassRequest, turnsMin: number): Place {
    const key = keyOf(request)
    let line = this.#lines.get(key)
    if (line === undefined) {
      const forget = (): void => {
        if (this.#lines.get(key) === line) this.#lines.delete(key)
      }
      line = { waiting: new Set(), turnsMin, forget, turnCount: 0, joinCount: 0, lastPass: undefined }
      this.#lines.set(key, line)
    }
    return new Place(line)
  }
}

/** A request's place in its line. The request must call `leave` when it ends. */
export class Place {
  readonly #line: Line
  readonly #number: number
  #hasTurn = false
  #isRetired = false
  #wake: (() => void) | undefined

  constructor(line: Line) {
    this.#line = line
    this.#number = ++line.joinCount
    if (line.turnCount < line.turnsMin) this.#takeTurn()
    else line.waiting.add(this.#takeTurn)
  }

  get hasTurn(): boolean {
    return this.#hasTurn
  }

  /** Wakes the request when it gets its turn. */
  readonly watch: Watch = (wake) => {
    this.#wake = wake
    return [() => (this.#wake = undefined)]
  }

  /** Lets the line's other requests use the result of a pass that this one has just begun. */
  share(isEmpty: Promise<boolean>): void {
    // The request that makes the pass reports its failure.
    isEmpty.catch(() => undefined)
    this.#line.lastPass = { joinCount: this.#line.joinCount, isEmpty }
  }

  /**
   * Returns true if the request still waits for its turn, and a pass that began after it had joined has found every
   * partition empty.
   * @throws the error of such a pass
   */
  async isProvenEmpty(): Promise<boolean> {
    const { lastPass } = this.#line
    if (this.#hasTurn || this.#isRetired) return false
    return lastPass !== undefined && lastPass.joinCount >= this.#number && (await lastPass.isEmpty)
  }

  /** Gives up a turn that only a backlog needed. */
  foundNothing(): void {
    const line = this.#line
    if (!this.#hasTurn || line.turnCount <= line.turnsMin) return
    this.#hasTurn = false
    line.turnCount--
    line.waiting.add(this.#takeTurn)
  }

  /** Passes the turn on before the request's last pass, which may be slow. */
  retire(): void {
    this.#isRetired = true
    this.leave({ isEmpty: true })
  }

  /** Passes the turn on. After messages or a failure it goes to two requests, so that a backlog soon reaches many. */
  leave({ isEmpty }: { readonly isEmpty: boolean }): void {
    const line = this.#line
    if (!isEmpty) line.lastPass = undefined
    const wanted = isEmpty ? line.turnsMin : Math.min(line.turnCount + 1, TURNS_MAX)
    if (this.#hasTurn) line.turnCount--
    else line.waiting.delete(this.#takeTurn)
    this.#hasTurn = false
    while (line.turnCount < wanted && line.waiting.size > 0) line.waiting.values().next().value!()
    if (line.turnCount === 0) line.forget()
  }

  readonly #takeTurn = (): void => {
    this.#line.waiting.delete(this.#takeTurn)
    this.#line.turnCount++
    this.#hasTurn = true
    this.#wake?.()
  }
}

/** Has every field of a request by which a leader decides whether it may receive a message. */
function keyOf({
  consumer,
  member = '',
  hasOthers,
  defersLast,
  sharesLast,
  startsAtOnce,
}: PassRequest): string {
  const flags = [hasOthers, defersLast, sharesLast, startsAtOnce].map((flag) => Number(flag === true))
  return `${consumer.id}/${flags.join('')}/${member}`
}
