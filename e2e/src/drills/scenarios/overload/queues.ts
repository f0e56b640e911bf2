import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { idOf, type Ledger } from './ledger.js'

const WORKERS_PER_CLIENT = 50
const CREATIONS_IN_FLIGHT = 50

export function times<T>(count: number, create: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => create(index))
}

/** Topics of one partition, whose workers complete each job at once. */
export class Queues {
  readonly names: readonly string[]
  readonly #url: string
  readonly #ledger: Ledger
  readonly #onRun = new Map<string, () => void>()

  constructor(url: string, ledger: Ledger, count: number) {
    this.names = times(count, (index) => `queue-${index}`)
    this.#url = url
    this.#ledger = ledger
  }

  async create(sluice: Sluice): Promise<void> {
    const names = this.names.values()
    const createRest = async (): Promise<void> => {
      for (const name of names) await sluice.createTopic(name, { partitions: 1 })
    }
    await Promise.all(times(CREATIONS_IN_FLIGHT, createRest))
  }

  /** Starts a worker for each name in the list, evenly over `spreadMs`. Returns a function that stops them. */
  startWorkers(names: readonly string[], spreadMs: number): () => Promise<void> {
    const clients = times(Math.ceil(names.length / WORKERS_PER_CLIENT), () => new Sluice(this.#url))
    const starts = names.map((_, index) => delay((index * spreadMs) / names.length))
    const working = names.map(async (name, index) => {
      await starts[index]
      const client = clients[Math.floor(index / WORKERS_PER_CLIENT)]!
      await client.work(name, { onError: () => undefined }, ({ text }) => this.#onRun.get(idOf(text))?.())
    })
    return async () => {
      await Promise.all(starts)
      await Promise.all([...clients.map((client) => client.close()), ...working])
    }
  }

  /** Publishes a job, and waits until a worker has run it. */
  async runJob(sluice: Sluice, name: string): Promise<void> {
    const id = this.#ledger.newId()
    const hasRun = new Promise<void>((resolve) => {
      this.#onRun.set(id, resolve)
    })
    try {
      await this.#ledger.publish(sluice, name, { id })
      await hasRun
    } finally {
      this.#onRun.delete(id)
    }
  }
}
