const PURPOSE = /^[a-z0-9-]{1,32}$/

interface Declaration {
  readonly purpose: string
  readonly onRequest: (() => void) | undefined
}

/** The purposes that a client names in the requests that can create a topic. */
export class TopicPurposes {
  /** The declarations for each topic. The latest one applies. */
  readonly #declared = new Map<string, readonly Declaration[]>()

  /** Returns a function that withdraws the declaration. @throws TypeError */
  declare(topic: string, purpose: string, onRequest?: () => void): () => void {
    if (typeof topic !== 'string' || topic === '')
      throw new TypeError('declareTopicPurpose() needs the name of a topic.')
    if (typeof purpose !== 'string' || !PURPOSE.test(purpose))
      throw new TypeError("A topic's purpose must have 1 to 32 lowercase letters, digits or hyphens.")
    if (onRequest !== undefined && typeof onRequest !== 'function')
      throw new TypeError('The third argument of declareTopicPurpose() must be a function.')
    const declaration = { purpose, onRequest }
    this.#declared.set(topic, [...(this.#declared.get(topic) ?? []), declaration])
    return () => {
      const others = this.#declared.get(topic)?.filter((one) => one !== declaration) ?? []
      if (others.length === 0) this.#declared.delete(topic)
      else this.#declared.set(topic, others)
    }
  }

  /** Sends a request with the purpose that all of its topics have. */
  naming<Response>(
    topics: readonly string[],
    fields: object,
    send: (fields: object) => Promise<Response>,
  ): Promise<Response> {
    const [purpose, ...others] = new Set(topics.map((topic) => this.#declared.get(topic)?.at(-1)?.purpose))
    if (purpose === undefined || others.length > 0) return send(fields)
    return send({ ...fields, topic_purpose: purpose }).finally(() => {
      for (const { onRequest } of topics.flatMap((topic) => this.#declared.get(topic) ?? [])) onRequest?.()
    })
  }
}
