import type { AccessControl, Caller } from '@sluice/access'
import type { Grants } from '@sluice/contracts'
import { ANONYMOUS, type Principal } from '@sluice/kafka-groups'
import { ErrorCode } from '@sluice/kafka-protocol'
import { KafkaError } from './kafka-errors.js'
import { principalIdOf, producerSpaceOf } from '../principal-id.js'

/** What a request wants to do with a topic. Any scope for the topic, and the scope `view`, allow `describe`. */
export type Verb = 'publish' | 'consume' | 'admin' | 'describe'

/**
 * The identity and the permissions of one connection. Each request begins with a check of `isAdmitted`, so a revoked key
 * stops at once. A request keeps its permissions if the token expires meanwhile, because clients never retry a denial.
 */
export class KafkaAccess {
  readonly #control: AccessControl
  readonly #isGuarded: boolean
  #caller: Caller | undefined
  #tenant: string | undefined
  #producerSpace: string | undefined

  /** @param isGuarded true if the listener demands a key even while the cluster has no access control */
  constructor(control: AccessControl, isGuarded: boolean) {
    this.#control = control
    this.#isGuarded = isGuarded
  }

  /** True if the connection may send requests other than those that authenticate it. */
  get isAdmitted(): boolean {
    if (this.#caller !== undefined) return this.#control.isValid(this.#caller)
    return !this.#isGuarded && this.#control.requiresKey === false
  }

  /** Like `isAdmitted`, but stays true after the credential has expired or has been revoked. */
  get wasAdmitted(): boolean {
    return this.#caller !== undefined || this.isAdmitted
  }

  /** Names the client in the audit trail. */
  get name(): string {
    return this.#caller === undefined ? 'Kafka client' : `${this.#caller.name}, Kafka client`
  }

  get principal(): Principal {
    const mayConsume = (topic: string): boolean => this.allows('consume', topic)
    const consumable = (): readonly string[] => this.#caller?.grants.topicPatterns('consume:{topic}') ?? []
    return { id: this.tenant ?? ANONYMOUS.id, mayConsume, consumable, isNarrow: !mayConsume('*') }
  }

  /** The principal's id, if the client has authenticated. */
  get tenant(): string | undefined {
    return this.#caller && (this.#tenant ??= principalIdOf(this.#caller))
  }

  /** Absent unless the client has authenticated. */
  get producerSpace(): string | undefined {
    return this.#caller && (this.#producerSpace ??= producerSpaceOf(this.#caller))
  }

  /** Absent without access control. */
  get grants(): Grants | undefined {
    return this.#caller?.grants
  }

  get isToken(): boolean {
    return this.#caller?.subject !== undefined
  }

  /** When the credential expires, in milliseconds since the epoch. */
  get expiresAt(): number | undefined {
    return this.#caller?.expiresAt
  }

  /** True if the key may list everything, as operators do. */
  get mayView(): boolean {
    return this.wasAdmitted && this.#caller?.grants.allow('view', []) !== false
  }

  /** True if the key may publish to at least one topic. */
  get mayPublishAny(): boolean {
    return this.wasAdmitted && this.#caller?.grants.topicPatterns('publish:{topic}').length !== 0
  }

  get mayConsumeAny(): boolean {
    return this.wasAdmitted && this.#caller?.grants.topicPatterns('consume:{topic}').length !== 0
  }

  /** True if the key has the scope `admin:*`. */
  get isOperator(): boolean {
    return this.wasAdmitted && this.#caller?.grants.allow('admin:*', []) !== false
  }

  /** @throws BrokerError NOT_READY if no token can be verified, because the identity provider is unavailable */
  checkTokenKeys(): Promise<void> {
    return this.#control.checkTokenKeys()
  }

  /** Authenticates with an access key or a token. @throws KafkaError, BrokerError UNAUTHENTICATED */
  async authenticate(secret: string): Promise<void> {
    this.#caller = undefined
    this.#tenant = undefined
    this.#producerSpace = undefined
    // Any other text would get the advice for a missing HTTP header.
    this.#caller = await this.#control.identify(`Bearer ${/^\s*(\S+)\s*$/.exec(secret)?.[1] ?? 'none'}`)
    if (!this.isAdmitted)
      throw new KafkaError(
        ErrorCode.SASL_AUTHENTICATION_FAILED,
        'This listener has a public address, but the broker knows no access keys. Set SLUICE_ADMIN_KEY for the brokers, or SLUICE_KAFKA_ACCESS=open if the network is trusted.',
      )
  }

  allows(verb: Verb, topic: string): boolean {
    if (!this.wasAdmitted) return false
    const grants = this.#caller?.grants
    if (grants === undefined) return true
    if (verb !== 'describe') return grants.allow(`${verb}:{topic}`, [topic])
    return this.mayView || this.allows('publish', topic) || this.allows('consume', topic)
  }

  /** @throws KafkaError TOPIC_AUTHORIZATION_FAILED */
  check(verb: Verb, topic: string): void {
    if (this.allows(verb, topic)) return
    const scope = verb === 'describe' ? `a scope for ${topic}` : `the scope ${verb}:${topic}`
    throw new KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, `This request needs ${scope}.`)
  }

  /** Counts a request against the key's rate limit. Returns 0, or the milliseconds to wait before asking again. */
  countRequest(): number {
    const caller = this.#caller
    if (caller === undefined || this.#control.admit(caller)?.rejection === undefined) return 0
    return Math.ceil(1000 / caller.key!.limit!.perSecond)
  }
}
