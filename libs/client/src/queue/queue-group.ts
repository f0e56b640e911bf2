import { groupFields, startOf } from '../consume/registration/registration.js'
import { registerSuccessor } from '../consume/registration/start-from-group.js'
import type { ClusterRequests, RequestOptions } from '../requests/cluster-requests.js'
import type { Reply } from '../requests/request.js'
import { emitWarnings } from '../requests/response-warnings.js'
import type { QueueOptions } from './queue.js'

interface QueueGroupParts {
  readonly requests: ClusterRequests
  readonly timeoutMs: number
  /** Aborts when the client closes. */
  readonly closed: AbortSignal
  readonly topics: readonly string[]
  readonly group: string
}

/** Creates, pauses and resumes a queue's consumer group in all of its topics, with one request each. */
export class QueueGroup {
  readonly #parts: QueueGroupParts
  readonly #address: object

  constructor(parts: QueueGroupParts) {
    const [first, ...others] = parts.topics
    this.#parts = parts
    this.#address = {
      topic_name: first,
      other_topics: others.length === 0 ? undefined : others,
      group: parts.group,
    }
  }

  async create(options: QueueOptions): Promise<void> {
    const { requests, closed, topics } = this.#parts
    const from = options.from ?? undefined
    const body = {
      ...groupFields(options),
      ...this.#address,
      start: from === undefined ? undefined : startOf(from),
      retention_acked_ms: options.retentionAckedMs,
      dead_letter_retention_ms: options.deadLetterRetentionMs,
      if_missing: options.ifMissing ?? undefined,
    }
    const send = (): Promise<Reply> => {
      const setup = requests.startup.forSetup(this.#options().deadline)
      return requests.purposes.naming(topics, body, (fields) =>
        requests.post('queue/create', fields, { ...setup, isPaced: true, signal: closed }),
      )
    }
    emitWarnings(await registerSuccessor(send))
  }

  async setPaused(isPaused: boolean): Promise<void> {
    await this.#post(isPaused ? 'queue/pause' : 'queue/resume')
  }

  async isPaused(): Promise<boolean> {
    return (await this.#post('queue/status'))['paused'] === true
  }

  #post(path: string): Promise<Reply> {
    return this.#parts.requests.post(path, this.#address, this.#options())
  }

  #options(): RequestOptions {
    return { deadline: performance.now() + this.#parts.timeoutMs, isPaced: true }
  }
}
