import type { MetadataFollower } from '@sluice/broker-client'
import {
  type BrokerStats,
  MESSAGE_TIMES_MAX,
  type MessagePosition,
  RPC,
  type Rpc,
  type StatsRequest,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import { type BrokerReport, reportsOf, type Snapshot } from './snapshot.js'

export interface BrokerClock {
  /** How far the clock is ahead of the cluster time, as far as the round-trip time cannot explain it. */
  readonly skewMs: number
  /** The absolute difference between the machine's clock and NTP, or 0 if it was not measured. */
  readonly offsetMs: number
}

/** A slower broker counts as down. */
const TIMEOUT_MS = 3000

/** Asks the brokers for statistics, with one request per broker however many partitions there are. */
export class BrokerQueries {
  readonly #metadata: Pick<MetadataFollower, 'state' | 'callBroker'>
  /** The times of the messages that the last call of `times` named. */
  #times = new Map<string, number>()
  /** The last statistics of each broker that can send only the partitions that have changed since. */
  #bases = new Map<number, BrokerStats>()

  constructor(metadata: Pick<MetadataFollower, 'state' | 'callBroker'>) {
    this.#metadata = metadata
  }

  async reports(request: StatsRequest): Promise<ReadonlyMap<number, BrokerReport>> {
    const brokers = this.#metadata.state.brokers()
    const ask = async (id: number) => [id, await this.#report(id, request)] as const
    const reports = new Map(await Promise.all(brokers.map(({ id }) => ask(id))))
    this.#bases = new Map(
      reportsOf({ brokers: reports }).flatMap(({ id, stats }) => (stats.revision ? [[id, stats]] : [])),
    )
    return reports
  }

  /** Compares the clocks of the brokers that reported statistics. A clock is `undefined` if the request failed. */
  async clocks(snapshot: Snapshot, clock: Clock): Promise<ReadonlyMap<number, BrokerClock | undefined>> {
    const compare = async (id: number): Promise<[number, BrokerClock | undefined]> => {
      const sentAt = clock.now()
      const report = await this.#ask(id, RPC.CLOCK, undefined)
      if (typeof report === 'string') return [id, undefined]
      const skewMs = Math.max(report.now - clock.now(), 0) - Math.max(sentAt - report.now, 0)
      return [id, { skewMs, offsetMs: Math.abs(report.offsetMs ?? 0) }]
    }
    return new Map(await Promise.all(reportsOf(snapshot).map(({ id }) => compare(id))))
  }

  /** Returns the size in bytes of each partition whose leader reports it, by Raft group id. */
  async sizes({ brokers }: Snapshot): Promise<ReadonlyMap<number, number>> {
    const ids = [...brokers].flatMap(([id, report]) => (typeof report === 'string' ? [] : [id]))
    const lists = await Promise.all(ids.map((id) => this.#ask(id, RPC.PARTITION_SIZES, undefined)))
    return new Map(lists.flatMap((list) => (typeof list === 'string' ? [] : list)))
  }

  /**
   * Looks up when messages were appended. Times are cached, so a stuck group costs one read. Each leader is asked for a
   * limited number of them, and a later call continues with the rest. Calls must not overlap.
   * @returns a function that returns the time of a message, if it is known
   */
  async times(
    { partitions }: Snapshot,
    messages: readonly MessagePosition[],
  ): Promise<(message: MessagePosition) => number | undefined> {
    const unknown = new Map<number, MessagePosition[]>()
    const known = this.#times
    const times = new Map<string, number>()
    this.#times = times
    for (const [key, message] of new Map(messages.map((one) => [one.join(), one]))) {
      const time = known.get(key)
      const leader = partitions.get(message[0])?.led?.leader
      if (time !== undefined) times.set(key, time)
      else if (leader === undefined) continue
      else if (unknown.has(leader)) unknown.get(leader)!.push(message)
      else unknown.set(leader, [message])
    }
    await Promise.all(Array.from(unknown, ([leader, all]) => this.#lookUp(leader, all)))
    return (message) => times.get(message.join())
  }

  async #report(id: number, request: StatsRequest): Promise<BrokerReport> {
    const base = this.#bases.get(id)
    const report = await this.#ask(id, RPC.STATS, {
      ...request,
      ...(base?.revision && { since: base.revision }),
    })
    if (typeof report === 'string' || report.isDelta !== true || base === undefined) return report
    const partitions = new Map([...base.partitions, ...report.partitions].map((one) => [one.groupId, one]))
    return { ...report, isDelta: false, partitions: [...partitions.values()] }
  }

  async #lookUp(leader: number, messages: readonly MessagePosition[]): Promise<void> {
    const asked = messages.slice(0, MESSAGE_TIMES_MAX)
    const times = await this.#ask(leader, RPC.MESSAGE_TIMES, asked)
    if (typeof times === 'string') return
    for (const [i, time] of times.entries()) if (time !== null) this.#times.set(asked[i]!.join(), time)
  }

  async #ask<Request, Response>(
    id: number,
    rpc: Rpc<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<Response | 'down' | 'unreported'> {
    try {
      return await this.#metadata.callBroker(id, rpc, request, TIMEOUT_MS)
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error
      // NOT_LEADER comes from a broker that has not joined the cluster since it started.
      return error.code === 'BROKER_UNREACHABLE' || error.code === 'NOT_LEADER' ? 'down' : 'unreported'
    }
  }
}
