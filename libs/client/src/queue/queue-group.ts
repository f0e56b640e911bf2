import { groupFields, startOf } from '../consume/registration/registration.js'
import { registerSuccessor } from '../consume/registration/start-from-group.js'
import type { RequestOptions } from '../requests/cluster-requests.js'
import type { Reply } from '../requests/request.js'
import { emitWarnings } from '../requests/response-warnings.js'
import { isCode, SluiceError } from '../sluice-error.js'
import { type QueueGroupParts, StepwiseGroup } from './compat/stepwise-group.js'
import type { QueueOptions } from './queue.js'

/** Creates, pauses and resumes a queue's consumer group in all of its topics, with one request each. */
export class QueueGroup {
  readonly #parts: QueueGroupParts
  readonly #stepwise: StepwiseGroup
  readonly #address: object

  constructor(parts: QueueGroupParts) {
    const [first, ...others] = parts.topics
    this.#parts = parts
    this.#stepwise = new StepwiseGroup(parts)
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
      // An older cluster rejects the field, so its default is not sent.
      if_missing: options.ifMissing === true ? true : undefined,
    }
    const send = (): Promise<Reply> => {
      const setup = requests.startup.forSetup(this.#options().deadline)
      return requests.purposes.naming(topics, body, (fields) =>
        requests.post('queue/create', fields, { ...setup, isPaced: true, signal: closed }),
      )
    }
    const response = await registerSuccessor(send).catch(
      body.if_missing === undefined ? unlessUnsupported : explainIfMissing,
    )
    if (response === undefined) await this.#stepwise.create(options)
    else emitWarnings(response)
  }

  async setPaused(isPaused: boolean): Promise<void> {
    if ((await this.#post(isPaused ? 'queue/pause' : 'queue/resume')) === undefined)
      await this.#stepwise.setPaused(isPaused)
  }

  async isPaused(): Promise<boolean> {
    const response = await this.#post('queue/status')
    return response === undefined ? this.#stepwise.isPaused() : response['paused'] === true
  }

  #post(path: string): Promise<Reply | undefined> {
    return this.#parts.requests.post(path, this.#address, this.#options()).catch(unlessUnsupported)
  }

  #options(): RequestOptions {
    return { deadline: performance.now() + this.#parts.timeoutMs, isPaced: true }
  }
}

/** Throws the error of a request with `if_missing`, which has no fallback, because only the cluster can tell what is missing. */
function explainIfMissing(cause: unknown): never {
  const isUnknown = cause instanceof SluiceError && cause.message.startsWith('unknown field "if_missing"')
  if (!isUnknown && !isCode(cause, 'ROUTE_NOT_FOUND')) throw cause
  const message = 'ifMissing needs Sluice 0.10.0 and feature level 11. Upgrade the cluster.'
  throw new SluiceError('UNSUPPORTED_VERSION', message, { retriable: false, outcome: 'no', cause })
}

/** Ignores the rejection of an older cluster, or of more topics than one command can have. */
function unlessUnsupported(error: unknown): undefined {
  const isTooLarge = error instanceof SluiceError && error.message.startsWith('other_topics must be an array')
  if (!isTooLarge && !isCode(error, 'ROUTE_NOT_FOUND') && !isCode(error, 'UNSUPPORTED_VERSION')) throw error
  return undefined
}
