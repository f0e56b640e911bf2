import type { RequestOptions } from '../../requests/cluster-requests.js'
import { SluiceError } from '../../sluice-error.js'
import type { Registration } from '../registration/registration.js'

/** How long `share_last_attempts` and `worker` are omitted after a read manager older than 0.5.0 rejected the first. */
const UNSHARED_MS = 60_000

type Consume<Response> = (fields: object, holding: object, options: RequestOptions) => Promise<Response>

/** Asks the cluster to isolate only the last attempts of messages that may have crashed a process, unless it is too old for that. */
export class LastAttemptSharing<Response> {
  readonly #workerName: string | undefined
  readonly #send: Consume<Response>
  #unsharedUntil: number

  constructor({ leases, workerName }: Registration, send: Consume<Response>) {
    this.#workerName = workerName
    this.#send = send
    this.#unsharedUntil = leases?.isLegacy === false ? 0 : Infinity
  }

  async consume(fields: object, holding: object, options: RequestOptions): Promise<Response> {
    if (performance.now() < this.#unsharedUntil) return this.#send(fields, holding, options)
    try {
      // These are not among the newer fields, which are dropped together: 0.4.0 rejects them, but needs `holding`.
      const worker = this.#workerName
      return await this.#send({ share_last_attempts: true, worker, ...fields }, holding, options)
    } catch (error) {
      if (!(error instanceof SluiceError) || error.response['field'] !== 'share_last_attempts') throw error
      this.#unsharedUntil = performance.now() + UNSHARED_MS
      return this.#send(fields, holding, { ...options, isRetry: true })
    }
  }
}
