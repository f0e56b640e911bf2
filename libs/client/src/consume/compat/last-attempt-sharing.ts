import type { RequestOptions } from '../../requests/cluster-requests.js'
import { SluiceError } from '../../sluice-error.js'
import type { Registration } from '../registration/registration.js'

/**
 * How long requests omit `share_last_attempts` and `worker` after a read manager older than 0.5.0 rejected one for
 * `share_last_attempts`.
 */
const UNSHARED_MS = 60_000

type Consume<Response> = (fields: object, holding: object, options: RequestOptions) => Promise<Response>

/**
 * Sends fetch requests with `share_last_attempts`, so that a last attempt must run alone only if its message may have
 * crashed a process. A cluster before 0.5.0 rejects the field, and isolates every last attempt. The request is then
 * resent without the field.
 */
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
      // `share_last_attempts` and `worker` go into `fields`, and not into `holding`, whose fields `postWithNewerFields`
      // drops all together. Version 0.4.0 rejects these two fields, but needs those in `holding`.
      const worker = this.#workerName
      return await this.#send({ share_last_attempts: true, worker, ...fields }, holding, options)
    } catch (error) {
      if (!(error instanceof SluiceError) || error.response['field'] !== 'share_last_attempts') throw error
      this.#unsharedUntil = performance.now() + UNSHARED_MS
      return this.#send(fields, holding, { ...options, isRetry: true })
    }
  }
}
