import { type Sluice, SluiceError } from '@sluice/client'

export type ProducerRequests = Pick<Sluice, 'request' | 'createProducer'>

/** The ephemeral producer of a `sluice produce` command. It can expire while the command waits for input. */
export class RunProducer {
  readonly #sluice: ProducerRequests
  readonly #topic: string
  #originalId: number | undefined
  #replacementId: number | undefined

  constructor(sluice: ProducerRequests, topic: string, originalId: number | undefined) {
    this.#sluice = sluice
    this.#topic = topic
    this.#originalId = originalId
  }

  /** Returns the id under which message ids are deduplicated. The first call creates the topic if necessary. */
  async originalId(): Promise<number> {
    this.#originalId ??= await this.#register().catch((error: unknown) => {
      // Unlike `request`, `createProducer` retries when the outcome is unknown.
      if (error instanceof SluiceError && error.outcome === 'unknown')
        return this.#sluice.createProducer(this.#topic)
      throw error
    })
    return this.#originalId
  }

  /** Sends a produce request, and registers again if the producer was deleted. */
  async produce(messages: readonly object[]): ReturnType<Sluice['request']> {
    const send = (): ReturnType<Sluice['request']> =>
      this.#sluice.request('POST', '/producer/produce', { ...this.#identity, messages })
    try {
      return await send()
    } catch (error) {
      if (!(error instanceof SluiceError) || error.code !== 'PRODUCER_NOT_FOUND' || error.outcome !== 'no')
        throw error
      this.#replacementId = await this.#register()
      return send()
    }
  }

  /** Ignores a failure, because the registration then expires. */
  async deregister(): Promise<void> {
    if (this.#originalId === undefined) return
    await this.#sluice.request('POST', '/producer/deregister', this.#identity).catch(() => undefined)
  }

  get #identity(): object {
    return { producer_id: this.#replacementId ?? this.#originalId, topic_name: this.#topic }
  }

  async #register(): Promise<number> {
    const body = { topic_name: this.#topic, ephemeral: true, original_id: this.#originalId }
    return Number((await this.#sluice.request('POST', '/producer/register', body))['producer_id'])
  }
}
