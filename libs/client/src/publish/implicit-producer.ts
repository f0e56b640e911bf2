import type { ClusterRequests, RequestOptions } from '../requests/cluster-requests.js'

/** A producer that the library registers on demand, and registers again when the cluster has deleted it. */
export class ImplicitProducer {
  readonly #requests: ClusterRequests
  readonly #topic: string
  #id: number | undefined
  /** The producer id under which the cluster deduplicates message ids. */
  #originalId: number | undefined
  #registering: Promise<number> | undefined

  constructor(requests: ClusterRequests, topic: string) {
    this.#requests = requests
    this.#topic = topic
  }

  get id(): number | undefined {
    return this.#id
  }

  /** Concurrent calls share one registration. */
  register(options: RequestOptions): Promise<number> {
    return (this.#registering ??= this.#register(options).finally(() => (this.#registering = undefined)))
  }

  async #register(options: RequestOptions): Promise<number> {
    const requests = this.#requests
    const body = { topic_name: this.#topic, ephemeral: true, original_id: this.#originalId }
    const response = await requests.purposes.naming([this.#topic], body, (fields) =>
      requests.post('producer/register', fields, options),
    )
    this.#id = Number(response['producer_id'])
    this.#originalId ??= this.#id
    return this.#id
  }

  /** Drops an id that the cluster has rejected, unless another request has already replaced it. */
  invalidate(id: number | undefined): void {
    if (this.#id === id) this.#id = undefined
  }

  /** Ignores a failure, because the registration then expires. */
  async deregister(options: RequestOptions): Promise<void> {
    if (this.#id === undefined) return
    const body = { producer_id: this.#id, topic_name: this.#topic }
    await this.#requests.post('producer/deregister', body, options).catch(() => undefined)
  }
}
