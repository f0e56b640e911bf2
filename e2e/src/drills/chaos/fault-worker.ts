import { delay, messageOf, SeededRandom } from '@sluice/foundation'
import { type ChaosCluster, type ClockJump, COPIES, FRONT_KINDS, MANAGERS } from './chaos-cluster.js'
import { poll } from './poll.js'
import { type Fault, isSimulatedOnly } from './fault.js'
import type { LinkFault } from './link-proxy.js'

export type Heal = () => Promise<void>

const CUT: LinkFault = { kind: 'cut' }
const SLOW: LinkFault = { kind: 'slow', delayMs: 60 }
const LOSSY: LinkFault = { kind: 'lossy', stallShare: 0.05, stallMs: 250, breakShare: 0.002 }
// These timeouts are generous: they should detect a hang, and not fail on a slow machine.
const RESTART_LIMIT_MS = 60_000
const LOG_LIMIT_MS = 180_000
const DATABASE_LIMIT_MS = 180_000
const MEMBERSHIP_LIMIT_MS = 300_000
/** How long flushes are blocked before a power failure, so that some acknowledged messages are only in the logs. */
const BACKLOG_MS = 400
const COPY_IDS = Array.from({ length: COPIES }, (_, i) => i + 1)
const HOUR_MS = 3_600_000
const LEAP_MS = 60_000

export class FaultWorker {
  /** The times at which the clients' connections to a running load balancer were reset. */
  readonly clientResetsMs: number[] = []
  /** The times at which a load balancer was killed. */
  readonly balancerCrashesMs: number[] = []
  readonly #cluster: ChaosCluster
  readonly #note: (text: string) => void

  /** @param note receives details of a fault's effect for the report */
  constructor(cluster: ChaosCluster, note: (text: string) => void) {
    this.#cluster = cluster
    this.#note = note
  }

  async apply(fault: Fault): Promise<Heal> {
    const { kind, targets } = fault
    const cluster = this.#cluster
    if (isSimulatedOnly(kind)) throw new Error(`${kind} needs a simulated cluster`)
    switch (kind) {
      case 'kill-one':
      case 'kill-minority':
      case 'kill-majority':
      case 'kill-all':
        await Promise.all(targets.map((id) => cluster.holdBroker(id)))
        return this.#letIn(targets)
      case 'pause-one':
      case 'pause-minority':
      case 'pause-majority':
      case 'pause-all':
        for (const id of targets) cluster.signal('broker', id, 'SIGSTOP')
        return () => {
          for (const id of targets) cluster.signal('broker', id, 'SIGCONT')
          return Promise.resolve()
        }
      case 'rolling-restart':
        return this.#restartSerially(targets)
      case 'power-loss':
        return this.#losePower(fault)
      case 'kill-write-manager':
        return this.#kill('write-manager', targets)
      case 'kill-read-manager':
        return this.#kill('read-manager', targets)
      case 'kill-load-balancer':
        this.balancerCrashesMs.push(performance.now())
        return this.#kill('load-balancer', targets)
      case 'kill-front':
        this.balancerCrashesMs.push(performance.now())
        await Promise.all(FRONT_KINDS.map((front) => this.#kill(front, COPY_IDS)))
        return () => Promise.resolve()
      case 'pause-write-manager':
        return this.#pause('write-manager', targets[0]!)
      case 'pause-read-manager':
        return this.#pause('read-manager', targets[0]!)
      case 'pause-load-balancer':
        return this.#pause('load-balancer', targets[0]!)
      case 'clock-back':
        return this.#moveClocks(targets, { wallMs: -HOUR_MS })
      case 'clock-ahead':
        return this.#moveClocks(targets, { wallMs: HOUR_MS })
      case 'clock-leap':
        return this.#moveClocks(targets, { wallMs: 0, leapMs: LEAP_MS })
      case 'postgres-stop':
      case 'postgres-stop-all':
        await Promise.all(targets.map((id) => cluster.databases.stopOne(id)))
        return this.#startDatabases(targets)
      case 'postgres-kill':
        await Promise.all(targets.map((id) => cluster.databases.killOne(id)))
        return this.#startDatabases(targets)
      case 'postgres-emptied':
        return this.#empty(targets)
      case 'postgres-restored':
        return this.#restoreDatabase(targets[0]!)
      case 'broker-comes-and-goes':
        return this.#addBroker()
      case 'cut-write-manager':
        return this.#cutManagers([`write-manager-${targets[0]!}`], cluster.brokerIds)
      case 'cut-read-manager':
        return this.#cutManagers([`read-manager-${targets[0]!}`], cluster.brokerIds)
      case 'cut-managers':
        return this.#cutManagers(MANAGERS, targets)
      case 'cut-both':
      case 'cut-half':
        return this.#cut(targets, { outgoing: true, incoming: true })
      case 'cut-outgoing':
        return this.#cut(targets, { outgoing: true, incoming: false })
      case 'cut-incoming':
        return this.#cut(targets, { outgoing: false, incoming: true })
      case 'link-delay':
        return this.#setLinks(SLOW)
      case 'link-loss':
        return this.#setLinks(LOSSY)
      case 'disk-full':
        await cluster.disk?.fill()
        return async () => cluster.disk?.relieve()
      case 'log-truncated':
      case 'log-flipped':
        return this.#damageLog(fault, targets[0]!)
    }
  }

  #letIn(ids: readonly number[]): Heal {
    return async () => {
      for (const id of ids) await this.#cluster.letBrokerIn(id)
    }
  }

  /** Healing is another jump, back to the true time. */
  #moveClocks(ids: readonly number[], shift: ClockJump): Promise<Heal> {
    for (const id of ids) this.#cluster.moveClock(id, shift)
    return Promise.resolve(() => {
      for (const id of ids) this.#cluster.moveClock(id, { wallMs: 0 })
      return Promise.resolve()
    })
  }

  #kill(kind: string, ids: readonly number[]): Promise<Heal> {
    for (const id of ids) this.#cluster.signal(kind, id, 'SIGKILL')
    return Promise.resolve(() => Promise.resolve())
  }

  #pause(kind: string, id: number): Promise<Heal> {
    this.#cluster.signal(kind, id, 'SIGSTOP')
    return Promise.resolve(() => {
      this.#cluster.signal(kind, id, 'SIGCONT')
      return Promise.resolve()
    })
  }

  /** Like an operator, waits for each broker to be ready, and stops if one is not. */
  async #restartSerially(ids: readonly number[]): Promise<Heal> {
    try {
      for (const id of ids) {
        const before = this.#cluster.process('broker', id)?.pid
        this.#cluster.signal('broker', id, 'SIGTERM')
        await poll(
          async () => {
            const now = this.#cluster.process('broker', id)?.pid
            return now !== undefined && now !== before && (await this.#cluster.isReady('broker', id))
          },
          RESTART_LIMIT_MS,
          () => `broker ${id} did not recover from its restart, so the rolling restart was stopped`,
        )
      }
    } catch (error) {
      this.#note(messageOf(error))
    }
    return () => Promise.resolve()
  }

  async #losePower({ targets, seed }: Fault): Promise<Heal> {
    const cluster = this.#cluster
    const random = new SeededRandom(seed)
    // Block flushes first, so that the newest acknowledged messages exist only in the write-ahead logs.
    const release = await Promise.all(targets.map((id) => cluster.databases.holdUp(id)))
    await delay(BACKLOG_MS)
    // Hold the restarted brokers at their gates, because they would overwrite the sync journals.
    await Promise.all(targets.map((id) => cluster.holdBroker(id)))
    await Promise.all(release.map((end) => end()))
    this.#note(`the power failure lost ${await cluster.loseUnsynced(targets, random)}`)
    return this.#letIn(targets)
  }

  #startDatabases(ids: readonly number[]): Heal {
    return async () => {
      await Promise.all(ids.map((id) => this.#cluster.databases.startOne(id)))
    }
  }

  /**
   * Empties databases, which the brokers must detect. Healing waits for the rebuild, before another database can be
   * lost.
   */
  async #empty(ids: readonly number[]): Promise<Heal> {
    await Promise.all(ids.map((id) => this.#cluster.databases.emptyOne(id)))
    return async () => {
      for (const id of ids) await this.#untilWhole(id)
    }
  }

  /**
   * Backs up a database now, and restores it when the fault is healed. The running broker must detect the data loss.
   */
  async #restoreDatabase(id: number): Promise<Heal> {
    const { databases } = this.#cluster
    await databases.backUp(id)
    return async () => {
      await databases.restore(id)
      await this.#untilWhole(id)
    }
  }

  async #untilWhole(id: number): Promise<void> {
    await poll(
      () => this.#cluster.hasWholeDatabase(id),
      DATABASE_LIMIT_MS,
      () => `the database of broker ${id} was not rebuilt`,
    )
  }

  /**
   * Adds a broker, and removes it when the fault is healed. A concurrent fault may delay the addition until it is over.
   */
  #addBroker(): Promise<Heal> {
    const cluster = this.#cluster
    const adding = cluster.addBroker(MEMBERSHIP_LIMIT_MS)
    adding.catch(() => undefined)
    return Promise.resolve(async () => {
      const added = await adding
      this.#note(`broker ${added.id} has joined, and is being removed`)
      await cluster.removeBroker(added, MEMBERSHIP_LIMIT_MS)
    })
  }

  #cutManagers(managers: readonly string[], brokerIds: readonly number[]): Promise<Heal> {
    const { links } = this.#cluster
    for (const manager of managers)
      for (const id of brokerIds) {
        links.set(manager, id, CUT)
        links.set(id, manager, CUT)
      }
    return Promise.resolve(() => {
      links.openAll()
      return Promise.resolve()
    })
  }

  #cut(
    ids: readonly number[],
    ways: { readonly outgoing: boolean; readonly incoming: boolean },
  ): Promise<Heal> {
    const { links, brokerIds } = this.#cluster
    for (const id of ids)
      for (const other of brokerIds) {
        if (ids.includes(other)) continue
        if (ways.outgoing) links.set(id, other, CUT)
        if (ways.incoming) links.set(other, id, CUT)
      }
    return Promise.resolve(() => {
      links.openAll()
      return Promise.resolve()
    })
  }

  #setLinks(state: LinkFault): Promise<Heal> {
    const { links, brokerIds } = this.#cluster
    for (const from of brokerIds) for (const to of brokerIds) if (from !== to) links.set(from, to, state)
    return Promise.resolve(() => {
      links.openAll()
      return Promise.resolve()
    })
  }

  /**
   * Damages a broker's log, which the broker must detect and set aside. Healing waits until the broker has recovered,
   * because damaging a second log before then would affect a majority.
   */
  async #damageLog({ kind, seed }: Fault, id: number): Promise<Heal> {
    const cluster = this.#cluster
    const random = new SeededRandom(seed)
    await cluster.holdBroker(id)
    const log = cluster.log(id)
    const done = kind === 'log-truncated' ? await log.truncate(random) : await log.flip(random)
    this.#note(`broker ${id}: ${done}`)
    return async () => {
      await cluster.letBrokerIn(id)
      await poll(
        () => cluster.hasWholeLog(id),
        LOG_LIMIT_MS,
        () => `broker ${id} did not rejoin after ${done}`,
      )
    }
  }
}
