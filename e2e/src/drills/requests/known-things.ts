import type { Draw } from './draw.js'

interface KnownConsumer {
  readonly id: number
  readonly group: string | undefined
  readonly ackIds: string[]
}

interface KnownTopic {
  readonly name: string
  readonly producers: number[]
  readonly consumers: KnownConsumer[]
}

/** How many resources of each kind are remembered. A small limit means that most of them still exist. */
const KEPT_MAX = 20
const SETTLING = /^\/consumer\/(ack|nack|release|extend)$/

/** Tracks the resources that earlier requests created, so that later requests can refer to them. */
export class KnownThings {
  readonly #topics = new Map<string, KnownTopic>()
  readonly #keys: { readonly id: string; readonly key: string }[] = []
  readonly #schedules: Readonly<Record<string, unknown>>[] = []

  learn(operationId: string, response: Readonly<Record<string, unknown>>): void {
    const name = String(response['topic'])
    switch (operationId) {
      case 'createTopic':
        this.#topic(name)
        break
      case 'deleteTopic':
        this.#topics.delete(name)
        break
      case 'deregisterProducer':
        remove(this.#topic(name).producers, (id) => id === response['producer_id'])
        break
      case 'deregisterConsumer':
        remove(this.#topic(name).consumers, ({ id }) => id === response['consumer_id'])
        break
      case 'registerProducer':
        keep(this.#topic(name).producers, response['producer_id'] as number)
        break
      case 'registerConsumer': {
        const group = response['group'] as string | undefined
        keep(this.#topic(name).consumers, { id: response['consumer_id'] as number, group, ackIds: [] })
        break
      }
      case 'createAccessKey':
        keep(this.#keys, { id: String(response['key_id']), key: String(response['key']) })
    }
  }

  /** @param url the path of the request that set it */
  learnSchedule(url: string): void {
    const [, , topic, , id] = url.split('?')[0]!.split('/').map(decodeURIComponent)
    keep(this.#schedules, { topic, schedule_id: id })
  }

  learnDelivery(consumerId: unknown, response: Readonly<Record<string, unknown>>): void {
    const messages = (response['messages'] ?? [response]) as readonly { readonly ack_id?: string }[]
    for (const { consumers } of this.#topics.values())
      for (const { id, ackIds } of consumers)
        if (id === Number(consumerId))
          for (const { ack_id: ackId } of messages) if (ackId !== undefined) keep(ackIds, ackId)
  }

  /** Returns field values that all refer to the same topic. */
  fields(path: string, draw: Draw): Readonly<Record<string, unknown>> {
    if (path.includes('/{schedule_id}/') && this.#schedules.length > 0) return draw.oneOf(this.#schedules)
    const all = [...this.#topics.values()]
    const fit = all.filter((known) =>
      path.startsWith('/producer/')
        ? known.producers.length > 0
        : known.consumers.some((one) => suits(one, path)),
    )
    const topics = fit.length > 0 && draw.chance(0.9) ? fit : all
    const topic = topics.length === 0 ? undefined : draw.oneOf(topics)
    const name = topic?.name ?? 'nowhere'
    const suited = topic?.consumers.filter((one) => suits(one, path)) ?? []
    const consumers = suited.length > 0 ? suited : (topic?.consumers ?? [])
    const consumer = consumers.length === 0 ? undefined : draw.oneOf(consumers)
    const ackIds = consumer?.ackIds ?? []
    const producers = topic?.producers ?? []
    return {
      topic: name,
      topic_name: name,
      name,
      partition: draw.oneOf([1, '1', `${name}.1`, `${name}.1`, `${name}.2`]),
      offset: draw.oneOf([0, 1, 2, '3']),
      job_id: draw.oneOf([`${name}.1:0:0`, '1:2:1767225600000', 'key:invoice-7']),
      group: consumer?.group ?? 'readers',
      member: draw.oneOf(['worker-1', 'worker-2']),
      ...(producers.length === 0 ? {} : { producer_id: draw.oneOf(producers) }),
      ...(consumer === undefined ? {} : { consumer_id: consumer.id }),
      // A consumer's last ack id is reused, because a stale one is valid input too.
      ...(SETTLING.test(path) &&
        ackIds.length > 0 && { ack_ids: [ackIds.length > 1 ? ackIds.pop() : ackIds[0]] }),
      ...(this.#keys.length === 0 ? {} : { key_id: draw.oneOf(this.#keys).id }),
    }
  }

  /** The access keys that were created. They may be restricted or revoked. */
  get keys(): readonly string[] {
    return this.#keys.map(({ key }) => key)
  }

  #topic(name: string): KnownTopic {
    const known = this.#topics.get(name) ?? { name, producers: [], consumers: [] }
    this.#topics.set(name, known)
    const [oldest] = this.#topics.keys()
    if (this.#topics.size > KEPT_MAX) this.#topics.delete(oldest!)
    return known
  }
}

/** Returns true if a request to this path needs a consumer such as this one. */
function suits({ group, ackIds }: KnownConsumer, path: string): boolean {
  if (SETTLING.test(path)) return ackIds.length > 0
  if (path.startsWith('/consumer/') || path === '/size') return true
  return (
    group !== undefined &&
    /\/(jobs?|cancel-jobs|retry-jobs|discard-jobs|promote-jobs|keys|groups|messages)\b/.test(path)
  )
}

function keep<T>(list: T[], item: T): void {
  list.push(item)
  if (list.length > KEPT_MAX) list.shift()
}

function remove<T>(list: T[], isGone: (item: T) => boolean): void {
  const index = list.findIndex(isGone)
  if (index !== -1) list.splice(index, 1)
}
