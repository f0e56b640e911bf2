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
    const { requests, closed } = this.#parts
    const from = options.from ?? undefined
    const body = {
      ...groupFields(options),
      ...this.#address,
      start: from === undefined ? undefined : startOf(from),
      retention_acked_ms: options.retentionAckedMs,
      dead_letter_retention_ms: options.deadLetterRetentionMs,
    }
    const send = (): Promise<Reply> => {
      const setup = requests.startup.forSetup(this.#options().deadline)
      return requests.post('queue/create', body, { ...setup, isPaced: true, signal: closed })
    }
    const response = await registerSuccessor(send).catch(unlessUnsupported)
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

/** Ignores the rejection of an older cluster, or of more topics than one command can have. */
function unlessUnsupported(error: unknown): undefined {
  const isTooLarge = error instanceof SluiceError && error.message.startsWith('other_topics must be an array')
  if (!isTooLarge && !isCode(error, 'ROUTE_NOT_FOUND') && !isCode(error, 'UNSUPPORTED_VERSION')) throw error
  return undefined
}
