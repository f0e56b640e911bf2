import { startService } from '@sluice/broker'
import { MemoryDatabase } from '@sluice/persistence/testing'
import type { SimulatedDisk } from './disk/simulated-disk.js'
import { HOST } from './network/simulated-network.js'
import { SimulatedService } from './simulated-service.js'
import type { World } from './world/world.js'

const DATABASE_LATENCY_MS = 2

export const brokerPort = (id: number): number => 7000 + id

export interface MachineSnapshot {
  readonly disk: ReturnType<SimulatedDisk['snapshot']>
  readonly database: ReturnType<MemoryDatabase['snapshot']>
}

/** A broker with the disk and the database that outlive its processes. */
export class SimulatedBroker extends SimulatedService {
  readonly dataDirectory: string
  readonly disk: SimulatedDisk
  readonly database: MemoryDatabase
  readonly kafkaPort: number

  constructor(world: World, id: number, env: Readonly<Record<string, string>>, hasKafka: boolean) {
    const dataDirectory = `/simulated/broker-${id}`
    const database = new MemoryDatabase({ random: world.newRandom() })
    const kafkaPort = 9091 + id
    const listeners = hasKafka ? `default://${HOST}:${kafkaPort}` : ''
    super(world, {
      kind: 'broker',
      id,
      port: brokerPort(id),
      start: (context) => startService(context, { openStores: database.open }),
      env: {
        BROKER_HOST: HOST,
        BROKER_ADVERTISED_HOST: HOST,
        BROKER_PORT: String(brokerPort(id)),
        BROKER_DATA_DIR: dataDirectory,
        BROKER_DATABASE_URL: `postgres://${HOST}/broker_${id}`,
        BROKER_KAFKA_LISTENERS: listeners,
        BROKER_KAFKA_ADVERTISED_LISTENERS: listeners,
        ...env,
      },
    })
    database.latencyMs = DATABASE_LATENCY_MS
    this.dataDirectory = dataDirectory
    this.disk = world.disks.mount(dataDirectory)
    this.database = database
    this.kafkaPort = kafkaPort
  }

  /** Takes a snapshot of the disk and the database at one instant, whether or not the broker is running. */
  snapshot(): MachineSnapshot {
    return { disk: this.disk.snapshot(), database: this.database.snapshot() }
  }

  /** Kills the broker, and reverts its machine or a part of it. Call `start` afterwards. */
  rollBack(snapshot: MachineSnapshot, part: 'machine' | 'log' | 'database' = 'machine'): void {
    this.kill()
    if (part !== 'database') this.disk.restore(snapshot.disk, part === 'log' ? 'log' : undefined)
    if (part !== 'log') this.database.restore(snapshot.database)
  }
}
