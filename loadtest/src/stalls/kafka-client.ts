import { WireClient } from '@sluice/e2e'
import { invariant } from '@sluice/foundation'
import {
  type Api,
  ErrorCode,
  FIND_COORDINATOR,
  METADATA,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
  type Sparse,
} from '@sluice/kafka-protocol'
import { Failure, persistently } from './failure.js'

/** A burst is spread over this many connections to each broker, and is pipelined on them. */
const CONNECTION_COUNT = 100
/** The last versions that name topics and members as the earlier ones do. Other APIs use their highest version. */
const VERSIONS: Readonly<Record<string, number>> = { Fetch: 12, DeleteTopics: 5, JoinGroup: 3 }

/** Sends Kafka requests without retries, and treats any error code in a response as a failure. */
export class KafkaClient {
  readonly brokers: readonly string[]
  readonly #key: string
  readonly #connections = new Map<string, Promise<WireClient>>()
  #sentCount = 0
  #isClosed = false

  constructor(brokers: readonly string[], key: string) {
    this.brokers = brokers
    this.#key = key
  }

  /** @throws Failure */
  async send<Request, Response>(
    address: string,
    api: Api<Request, Response>,
    request: NoInfer<Sparse<Request>>,
  ) {
    const client = await this.#connection(address, this.#sentCount++ % CONNECTION_COUNT)
    return succeeded(api, await client.send(api, VERSIONS[api.name] ?? api.versionMax, request))
  }

  /** Authenticates a new connection. */
  async logIn(address: string): Promise<void> {
    await this.#connection(address, CONNECTION_COUNT + this.#sentCount++)
  }

  /** Returns the address of each partition's leader, by index. */
  leadersOf(name: string): Promise<readonly string[]> {
    return persistently(async () => {
      const request = { topics: [{ name }], allowAutoTopicCreation: false }
      const { brokers, topics } = await this.send(this.brokers[0]!, METADATA, request)
      return [...topics[0]!.partitions]
        .sort((a, b) => a.partitionIndex - b.partitionIndex)
        .map(({ leaderId }) => addressOf(brokers.find(({ nodeId }) => nodeId === leaderId)!))
    })
  }

  coordinatorsOf(
    kind: 'group' | 'transaction',
    coordinatorKeys: readonly string[],
  ): Promise<readonly string[]> {
    return persistently(async () => {
      const request = { keyType: kind === 'group' ? 0 : 1, coordinatorKeys }
      return (await this.send(this.brokers[0]!, FIND_COORDINATOR, request)).coordinators.map(addressOf)
    })
  }

  /** Abandons the requests in flight. */
  close(): void {
    this.#isClosed = true
    for (const connection of this.#connections.values())
      connection.then(({ socket }) => socket.destroy()).catch(() => undefined)
  }

  #connection(address: string, number: number): Promise<WireClient> {
    invariant(!this.#isClosed, 'the Kafka client is open')
    const name = `${address} ${number}`
    const connection =
      this.#connections.get(name) ?? this.#open(address, () => this.#connections.delete(name))
    this.#connections.set(name, connection)
    return connection
  }

  async #open(address: string, forget: () => void): Promise<WireClient> {
    const client = await WireClient.open(address).catch((error: unknown) => {
      forget()
      throw error
    })
    void client.closed.then(forget)
    succeeded(SASL_HANDSHAKE, await client.send(SASL_HANDSHAKE, 1, { mechanism: 'PLAIN' }))
    const authBytes = Buffer.from(`\0user\0${this.#key}`)
    succeeded(SASL_AUTHENTICATE, await client.send(SASL_AUTHENTICATE, 2, { authBytes }))
    return client
  }
}

function addressOf({ host, port }: { readonly host: string; readonly port: number }): string {
  return `${host}:${port}`
}

function succeeded<Response>({ name }: Api, response: Response): Response {
  const errorCode = firstErrorCode(response)
  if (errorCode === undefined) return response
  const code = Object.entries(ErrorCode).find(([, value]) => value === errorCode)?.[0] ?? String(errorCode)
  throw new Failure(code, `${name} returned ${code}`, true)
}

function firstErrorCode(value: unknown): number | undefined {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return undefined
  const { errorCode = ErrorCode.NONE } = value as { readonly errorCode?: number }
  if (errorCode !== ErrorCode.NONE) return errorCode
  for (const child of Object.values(value)) {
    const found = firstErrorCode(child)
    if (found !== undefined) return found
  }
  return undefined
}
