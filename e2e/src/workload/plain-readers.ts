import { PENDING_TIMEOUT_MS } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { Api } from '../harness/api.js'

const READERS_PER_PORT = 4
const PAUSE_MS = 20

/** Readers that share an `ack: auto` consumer, and request single messages without an idempotency key or a retry. */
export class PlainReaders {
  readonly #received = new Set<string>()
  readonly #stop = new AbortController()
  readonly #apis: readonly Api[]
  readonly #reading: readonly Promise<void>[]

  constructor(ports: readonly number[], topic: string, consumerId: number) {
    const path = `/consumer/consume?topic=${topic}&consumer_id=${consumerId}&wait_ms=500`
    this.#apis = ports.map((port) => new Api(port))
    this.#reading = this.#apis.flatMap((api) =>
      Array.from({ length: READERS_PER_PORT }, () => this.#read(api, path)),
    )
  }

  /** Waits until the responses that were never sent are redelivered, and returns a fault if messages are missing. */
  async check(storedCount: number): Promise<readonly string[]> {
    try {
      await until(() => this.#received.size >= storedCount, 4 * PENDING_TIMEOUT_MS)
      return []
    } catch {
      return [
        `consumer-skipped: readers without retries received ${this.#received.size} of ${storedCount} messages`,
      ]
    }
  }

  async stop(): Promise<void> {
    this.#stop.abort()
    await Promise.all(this.#reading)
    for (const api of this.#apis) api.close()
  }

  async #read(api: Api, path: string): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const reply = await api.get(path).catch(() => undefined)
      if (reply?.status === 200)
        this.#received.add(JSON.stringify([reply.body['partition'], reply.body['offset']]))
      else await delay(PAUSE_MS)
    }
  }
}
