import { backoffMs, delay, onAbort } from '@sluice/foundation'
import {
  ErrorCode,
  FIND_COORDINATOR,
  METADATA,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
} from '@sluice/kafka-protocol'
import { WireClient } from '../../harness/kafka-wire-client.js'

export interface TopicPartition {
  readonly topic: string
  readonly index: number
}

/** A partition's leader, or a coordinator. */
type Target = TopicPartition | { readonly groupId: string } | { readonly transactionalId: string }

const BACKOFF = { firstMs: 50, maxMs: 500 }
const REQUEST_TIMEOUT_MS = 10_000
/** These are retried after a new lookup. */
const UNAVAILABLE: ReadonlySet<number> = new Set([
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.REQUEST_TIMED_OUT,
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.NOT_ENOUGH_REPLICAS,
  ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  ErrorCode.OPERATION_NOT_ATTEMPTED,
  ErrorCode.KAFKA_STORAGE_ERROR,
  ErrorCode.OFFSET_NOT_AVAILABLE,
])
/** These are retried on the same connection. */
const BUSY: ReadonlySet<number> = new Set([
  ErrorCode.CONCURRENT_TRANSACTIONS,
  ErrorCode.UNSTABLE_OFFSET_COMMIT,
])

/** An error that Kafka clients do not retry. */
export class KafkaRejection extends Error {
  readonly isFenced: boolean
  /** If true, an earlier attempt may have taken effect. */
  readonly wasRetried: boolean

  constructor(target: Target, errorCode: number, wasRetried: boolean) {
    const code = Object.entries(ErrorCode).find(([, value]) => value === errorCode)?.[0] ?? errorCode
    super(JSON.stringify({ code, ...target }))
    this.isFenced = errorCode === ErrorCode.PRODUCER_FENCED || errorCode === ErrorCode.INVALID_PRODUCER_EPOCH
    this.wasRetried = wasRetried
  }
}

/** Sends requests to leaders and coordinators, and retries them without a limit. Each target takes one request at a time. */
export class KafkaRouter {
  readonly #brokers: readonly string[]
  readonly #routes = new Map<string, WireClient>()
  readonly #connections = new Set<WireClient>()
  readonly #closed = new AbortController()
  readonly #forget: (() => void) | undefined
  readonly #accessKey: string | undefined
  #lookupCount = 0

  /** @param signal closes the router */
  constructor(brokers: readonly string[], signal?: AbortSignal, accessKey?: string) {
    this.#accessKey = accessKey
    this.#brokers = brokers
    if (signal?.aborted === true) this.close()
    else this.#forget = signal && onAbort(signal, () => this.close())
  }

  /** @throws KafkaRejection, or another error once the router is closed */
  async request<Result extends { readonly errorCode: number }>(
    target: Target,
    send: (client: WireClient) => Promise<Result>,
  ): Promise<Result> {
    const key = JSON.stringify(target)
    for (let retries = 0; ; retries++) {
      const client = this.#routes.get(key) ?? (await this.#connectTo(target).catch(() => undefined))
      const result = client && (await withTimeout(client, send).catch(() => undefined))
      if (client !== undefined && result !== undefined && !UNAVAILABLE.has(result.errorCode)) {
        this.#routes.set(key, client)
        if (result.errorCode === ErrorCode.NONE) return result
        if (!BUSY.has(result.errorCode)) throw new KafkaRejection(target, result.errorCode, retries > 0)
      } else {
        this.#routes.delete(key)
        client?.socket.destroy()
      }
      await delay(backoffMs(retries, BACKOFF), this.#closed.signal)
    }
  }

  close(): void {
    this.#forget?.()
    this.#closed.abort(new Error('the Kafka client is closed'))
    for (const { socket } of this.#connections) socket.destroy()
  }

  async #connectTo(target: Target): Promise<WireClient | undefined> {
    const bootstrap = await this.#open(this.#brokers[this.#lookupCount++ % this.#brokers.length]!)
    const broker = await withTimeout(bootstrap, () => locate(bootstrap, target)).finally(() =>
      bootstrap.socket.destroy(),
    )
    return broker && this.#open(`${broker.host}:${broker.port}`)
  }

  async #open(address: string): Promise<WireClient> {
    const client = await WireClient.open(address)
    this.#connections.add(client)
    void client.closed.then(() => this.#connections.delete(client))
    if (this.#closed.signal.aborted) client.socket.destroy()
    const key = this.#accessKey
    if (key !== undefined) await withTimeout(client, () => authenticate(client, key))
    return client
  }
}

/** If it fails, the broker closes the connection. */
async function authenticate(client: WireClient, accessKey: string): Promise<void> {
  await client.send(SASL_HANDSHAKE, 1, { mechanism: 'PLAIN' })
  await client.send(SASL_AUTHENTICATE, 2, { authBytes: Buffer.from(`\0user\0${accessKey}`) })
}

function withTimeout<Result>(
  client: WireClient,
  send: (client: WireClient) => Promise<Result>,
): Promise<Result> {
  const timer = setTimeout(() => client.socket.destroy(), REQUEST_TIMEOUT_MS)
  return send(client).finally(() => clearTimeout(timer))
}

async function locate(
  client: WireClient,
  target: Target,
): Promise<{ readonly host: string; readonly port: number } | undefined> {
  if ('topic' in target) {
    const request = { topics: [{ name: target.topic }], allowAutoTopicCreation: false }
    const { brokers, topics } = await client.send(METADATA, 9, request)
    const partition = topics[0]?.partitions.find(({ partitionIndex }) => partitionIndex === target.index)
    return brokers.find(({ nodeId }) => nodeId === partition?.leaderId)
  }
  const request =
    'groupId' in target ? { key: target.groupId, keyType: 0 } : { key: target.transactionalId, keyType: 1 }
  const coordinator = await client.send(FIND_COORDINATOR, 3, request)
  return coordinator.errorCode === ErrorCode.NONE ? coordinator : undefined
}
