import type { ClusterRequests } from '../requests/cluster-requests.js'
import { isCode, SluiceError } from '../sluice-error.js'
import { RoundProbe } from './outbox-probe.js'
import { OutboxSender, RejectedRow } from './outbox-sender.js'
import type { ClosedRound, OutboxTable, Positions, Round } from './outbox-table.js'

export interface OutboxTopicParts {
  readonly table: OutboxTable
  readonly requests: ClusterRequests
  readonly report: (error: unknown) => void
}

interface Progress {
  readonly token: string
  readonly probe: RoundProbe
  readonly positions: Positions
  readonly reported: Set<keyof typeof RESTORES>
}

const ROUND_BYTES_MAX = 512 * 1024
/** How often a relay that publishes every round compares its positions with the cluster's. */
const COMPARE_MS = 1000

const RESTORES = {
  SOURCE_BEHIND: (topic: string) =>
    `The database was restored or cloned, so topic ${topic} may have messages of transactions that it lacks. The relay continues under a new source id, and may publish again what was in the outbox at that time. Repeating a lost transaction, for example by seeking a group back, publishes its messages again. An inbox applies both copies, so consumers must deduplicate them by a unique key.`,
  SOURCE_AHEAD: (topic: string) =>
    `Topic ${topic} lacks messages that this outbox has published: the cluster was restored, the topic was deleted, or another cluster relays the same outbox. The relay continues, but cannot publish them again.`,
}

/**
 * Publishes one topic's outbox rows in numbered rounds. The database fixes a round's rows before they are sent, and the
 * round's number is their source position. The topic therefore stores them once, whichever relays send them, and
 * however late. A round that cannot be sent whole is frozen, and its rows that are not stored join later rounds.
 */
export class OutboxTopic {
  readonly #topic: string
  readonly #parts: OutboxTopicParts
  readonly #sender: OutboxSender
  #bytesMax = ROUND_BYTES_MAX
  #progress: Progress | undefined
  #closed: (ClosedRound & Pick<Round, 'source' | 'number'>) | undefined
  #comparedAt = -Infinity

  constructor(topic: string, parts: OutboxTopicParts) {
    this.#topic = topic
    this.#sender = new OutboxSender(topic, parts.requests, parts.table)
    this.#parts = parts
  }

  get publishedCount(): number {
    return this.#sender.publishedCount
  }

  /**
   * Publishes rounds until no row is left, another relay holds the open round, or `shouldContinue` returns false.
   * @throws SluiceError; the error of the user's database library
   */
  async drain(shouldContinue: () => boolean, signal: AbortSignal): Promise<void> {
    const { table, report } = this.#parts
    for (let opens = true; ; opens = shouldContinue()) {
      const round = await table.claim(this.#topic, this.#closed, { opens, bytesMax: this.#bytesMax })
      if (round === undefined) return
      try {
        await this.#publish(round, signal).catch((error: unknown) => this.#recover(round, error))
      } catch (error) {
        this.#comparedAt = -Infinity
        if (!signal.aborted) await table.release(this.#topic).catch(report)
        throw error
      }
    }
  }

  close(): Promise<void> {
    return this.#sender.close()
  }

  async #publish(round: Round, signal: AbortSignal): Promise<void> {
    const { source, number, token, recovery } = round
    const { probe, positions } = this.#progressOf(round)
    if (recovery === null && (await this.#isBehind(round, signal))) return this.#restart(round, true)
    // It is reported before the round is closed, so that a crash cannot hide it.
    if (recovery === 'restart') this.#reportRestore(round, 'SOURCE_BEHIND')
    const send = async (part: Round): Promise<void> => {
      for (const partition of await this.#sender.send(part, signal)) positions[partition] = number
    }
    let storedIds: readonly string[] | undefined
    if (recovery === null) await send(round)
    else storedIds = await probe.storedIds(send)
    this.#closed = { source, number, token, storedIds, positions }
    this.#progress = undefined
  }

  /** Returns whether another database has used the round's source id, and reports rounds that the cluster has lost. */
  async #isBehind(round: Round, signal: AbortSignal): Promise<boolean> {
    const now = performance.now()
    const isCopy = round.isNew && round.isCopy
    const isNext = this.#closed?.source === round.source && this.#closed.number + 1 === round.number
    if (isNext && now - this.#comparedAt < COMPARE_MS) return isCopy
    const stored = await this.#sender.positionsOf(round, signal)
    this.#comparedAt = now
    const actual = new Map(stored.map(({ partition = '', position }) => [partition, position]))
    for (const [partition, confirmed] of Object.entries(round.positions)) {
      const position = actual.get(partition) ?? 0
      if (position >= confirmed) continue
      this.#progressOf(round).positions[partition] = position
      this.#reportRestore(round, 'SOURCE_AHEAD')
    }
    return isCopy || stored.some(({ position, token }) => position >= round.number && token !== round.token)
  }

  /** Changes the round so that publishing it can succeed, or rethrows the error if only a retry can help. */
  async #recover(round: Round, error: unknown): Promise<void> {
    const { table, report } = this.#parts
    if (error instanceof RejectedRow) {
      const { id, message, cause } = error
      if (!(await table.reject(this.#topic, round, id, message))) return
      const text = `Row ${id} for topic ${this.#topic} was moved to sluice.outbox_failed: ${message}`
      report(new SluiceError(cause.code, text, { retriable: false, outcome: 'no', cause }))
      return
    }
    if (!(error instanceof SluiceError) || round.recovery !== null) throw error
    if (isCode(error, 'SOURCE_BEHIND')) return this.#restart(round, error.outcome === 'no')
    if (!isCode(error, 'PAYLOAD_TOO_LARGE') || round.messages.length === 1) throw error
    await table.freeze(this.#topic, round, 'split', error.outcome === 'no')
    this.#bytesMax = Math.min(this.#bytesMax, Math.floor(round.sizeBytes / 2))
  }

  /** Continues under a new source id, unless the round is no longer open because another relay has simply gone ahead. */
  async #restart(round: Round, isUnsent: boolean): Promise<void> {
    await this.#parts.table.freeze(this.#topic, round, 'restart', isUnsent)
  }

  #progressOf(round: Round): Progress {
    if (this.#progress?.token !== round.token)
      this.#progress = {
        token: round.token,
        probe: new RoundProbe(round),
        positions: {},
        reported: new Set(),
      }
    return this.#progress
  }

  #reportRestore(round: Round, code: keyof typeof RESTORES): void {
    const { reported } = this.#progressOf(round)
    if (reported.has(code)) return
    reported.add(code)
    this.#parts.report(
      new SluiceError(code, RESTORES[code](this.#topic), { retriable: false, outcome: 'unknown' }),
    )
  }
}
