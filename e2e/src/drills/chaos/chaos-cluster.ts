import type { RecoveryView } from '@sluice/contracts'
import type { Random } from '@sluice/foundation'
import { Api } from '../../harness/api.js'
import type { MetadataContents, StoredMessage, Violation } from '../../workload/history.js'
import type { BrokerLog } from './broker-log.js'
import type { LinkEnd, LinkFault } from './link-proxy.js'
import { poll } from './poll.js'
import type { SmallDisk } from './small-disk.js'

export type ChaosSignal = 'SIGKILL' | 'SIGTERM' | 'SIGSTOP' | 'SIGCONT'

export interface ChaosLinks {
  set(from: LinkEnd, to: LinkEnd, fault: LinkFault): void
  openAll(): void
}

export type OffsetRanges = ReadonlyMap<
  string,
  { readonly start: number; readonly stable: number; readonly end: number }
>

/** The brokers' databases. `Databases` documents each method. */
export interface ChaosDatabases {
  startOne(brokerId: number): Promise<void>
  stopOne(brokerId: number): Promise<void>
  killOne(brokerId: number): Promise<void>
  emptyOne(brokerId: number): Promise<void>
  backUp(brokerId: number): Promise<void>
  restore(brokerId: number): Promise<void>
  holdUp(brokerId: number): Promise<() => Promise<void>>
  ranges(brokerId: number): Promise<OffsetRanges>
  messages(
    brokerId: number,
    omittedTopics: readonly string[],
  ): Promise<ReadonlyMap<string, readonly StoredMessage[]>>
  metadata(brokerId: number): Promise<Omit<MetadataContents, 'brokerId'>>
}

export interface ClockJump {
  /** The offset of the wall clock from the true time. */
  readonly wallMs: number
  /** Leaps of the monotonic clock accumulate and are never undone. */
  readonly leapMs?: number
}

/** A running broker that waits to be added to the cluster. */
export interface SpareBroker {
  readonly port: number
  stop(): Promise<void>
}

interface AddedBroker {
  readonly id: number
  readonly extra: SpareBroker
}

interface BrokerRow {
  readonly broker_id: number
  readonly port: number
}

export interface BrokerStatus {
  readonly brokerId: number
  readonly partitions: readonly {
    readonly name: string
    readonly role: string
    readonly start: number
    readonly end: number
    readonly materialised: number
  }[]
}

/** The number of read managers, of write managers, and of load balancers. */
export const COPIES = 2
export const FRONT_KINDS = ['write-manager', 'read-manager', 'load-balancer'] as const
export const MANAGERS = ['write-manager', 'read-manager'].flatMap((kind) =>
  Array.from({ length: COPIES }, (_, i) => `${kind}-${i + 1}`),
)
export const RETENTION_CHECK_MS = 500
export const LOW_LIMITS = {
  SLUICE_PARTITION_MESSAGES_MAX: '3000',
  BROKER_RETENTION_CHECK_MS: String(RETENTION_CHECK_MS),
  BROKER_ABORTED_RETENTION_MS: '4000',
  // Small segments, so that even short runs fill, rotate and delete them.
  BROKER_LOG_SEGMENT_BYTES: String(1024 * 1024),
  // Small caches, so that every run also reads messages from the log and from the databases.
  BROKER_LOG_CACHE_BYTES: String(1024 * 1024),
  BROKER_RECENT_BYTES: '16384',
  BROKER_READ_CACHE_BYTES: '16384',
  BROKER_UNMATERIALISED_MEMORY_BYTES: '16384',
} as const

/** A real or simulated cluster in which every component can be failed independently. Processes that exit are restarted. */
export abstract class ChaosCluster {
  abstract readonly brokerIds: readonly number[]
  /** The load balancers' ports. */
  abstract readonly ports: readonly number[]
  abstract readonly kafkaBrokers: readonly string[]
  abstract readonly databases: ChaosDatabases
  abstract readonly links: ChaosLinks
  /** The last broker's disk. */
  abstract readonly disk: Pick<SmallDisk, 'fill' | 'relieve'> | undefined

  abstract process(kind: string, id: number): { readonly pid: number; readonly port: number } | undefined
  abstract signal(kind: string, id: number, signal: ChaosSignal): void
  /** Kills a broker, which stays down until `letBrokerIn` is called. */
  abstract holdBroker(id: number): Promise<void>
  abstract letBrokerIn(id: number): Promise<void>
  abstract moveClock(id: number, jump: ClockJump): void
  abstract log(brokerId: number): BrokerLog
  /** Discards a random part of what held brokers have not fsynced, and describes the loss. */
  abstract loseUnsynced(brokerIds: readonly number[], random: Random): Promise<string>
  abstract brokerSaid(brokerId: number, lines: number): readonly string[]
  /** Only a simulated cluster can inspect its brokers' memory. */
  inconsistencies?(): readonly Violation[]
  protected abstract startExtraBroker(): Promise<SpareBroker>

  async isReady(kind: string, id: number): Promise<boolean> {
    const target = this.process(kind, id)
    return target !== undefined && (await this.#ask(target.port, '/health/ready')) !== undefined
  }

  /** Waits until every process is ready, and returns the names of those that timed out. */
  async untilReady(limitMs: number): Promise<readonly string[]> {
    const wanted = [
      ...this.brokerIds.map((id) => ({ kind: 'broker', id })),
      ...FRONT_KINDS.flatMap((kind) => Array.from({ length: COPIES }, (_, i) => ({ kind, id: i + 1 }))),
    ]
    const end = performance.now() + limitMs
    const missing = await Promise.all(
      wanted.map(async ({ kind, id }) => {
        try {
          await poll(
            () => this.isReady(kind, id),
            Math.max(0, end - performance.now()),
            () => '',
          )
          return []
        } catch {
          return [`${kind} ${id}`]
        }
      }),
    )
    return missing.flat()
  }

  /** An entry is undefined if its broker does not respond. */
  async statuses(): Promise<readonly (BrokerStatus | undefined)[]> {
    return Promise.all(
      this.brokerIds.map(async (brokerId) => {
        const target = this.process('broker', brokerId)
        if (target === undefined) return undefined
        const body = await this.#ask(target.port, '/status')
        if (body === undefined) return undefined
        return { brokerId, partitions: body['partitions'] as BrokerStatus['partitions'] }
      }),
    )
  }

  /** An entry is undefined if its broker does not respond. */
  async recoveryViews(): Promise<readonly (RecoveryView | undefined)[]> {
    return Promise.all(
      this.brokerIds.map(async (id) => {
        const target = this.process('broker', id)
        return target === undefined
          ? undefined
          : ((await this.#ask(target.port, '/recovery')) as unknown as RecoveryView | undefined)
      }),
    )
  }

  /** Returns true if the broker reports a healthy database, and the database really has all flushed messages. */
  async hasWholeDatabase(brokerId: number): Promise<boolean> {
    const target = this.process('broker', brokerId)
    const body = target === undefined ? undefined : await this.#ask(target.port, '/status')
    if (body?.['database'] !== 'ok') return false
    const ranges = await this.databases.ranges(brokerId)
    const partitions = body['partitions'] as BrokerStatus['partitions']
    return partitions.every(({ name, materialised }) => (ranges.get(name)?.end ?? -1) >= materialised)
  }

  /** Returns true if the broker's log is intact, or the broker has recovered from losing it. */
  async hasWholeLog(brokerId: number): Promise<boolean> {
    const target = this.process('broker', brokerId)
    const body = target === undefined ? undefined : await this.#ask(target.port, '/status')
    return body !== undefined && body['lostLog'] === null
  }

  async addBroker(limitMs: number): Promise<AddedBroker> {
    const extra = await this.startExtraBroker()
    const api = new Api(...this.ports)
    try {
      let id: number | undefined
      await poll(
        async () => {
          await api.post('/broker', { port: extra.port })
          const rows = (await api.must('GET', '/brokers'))['brokers'] as readonly BrokerRow[]
          id = rows.find(({ port }) => port === extra.port)?.broker_id
          return id !== undefined
        },
        limitMs,
        () => 'timed out adding the broker',
      )
      return { id: id!, extra }
    } finally {
      api.close()
    }
  }

  async removeBroker({ id, extra }: AddedBroker, limitMs: number): Promise<void> {
    const api = new Api(...this.ports)
    try {
      await poll(
        async () => {
          await api.raw('DELETE', `/broker/${id}`, undefined)
          const rows = (await api.must('GET', '/brokers'))['brokers'] as readonly BrokerRow[]
          return rows.every(({ broker_id }) => broker_id !== id)
        },
        limitMs,
        () => `timed out removing broker ${id}`,
      )
    } finally {
      api.close()
    }
    await extra.stop()
  }

  async #ask(port: number, url: string): Promise<Record<string, unknown> | undefined> {
    const api = new Api(port)
    try {
      const response = await api.get(url)
      return response.status === 200 ? response.body : undefined
    } catch {
      return undefined
    } finally {
      api.close()
    }
  }
}
