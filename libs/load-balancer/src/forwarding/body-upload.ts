import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Readable } from 'node:stream'
import { BrokerError } from '@sluice/domain'
import { type BudgetHolder, type ClientState, transferredBytesOf } from '@sluice/service'
import type { BodyBudget } from './body-budget.js'
import { uploadTurn } from './upload-turns.js'

/** Called once, unless the client disconnects first. */
export type BodyDone = (error: BrokerError | undefined, body: Buffer | null) => void

export interface BodyUploadParts {
  readonly request: IncomingMessage
  /** The body counts against the budget until this response closes. */
  readonly response: ServerResponse
  /** The request itself, or its decompressor. */
  readonly source: Readable
  readonly bodyBytesMax: number
  readonly budget: BodyBudget
  readonly done: BodyDone
}

/** Bodies up to this size do not count against the budget, because the limit on requests in flight bounds their total. */
export const SMALL_BODY_BYTES = 64 * 1024

/** Buffers one request body as it arrives, and enforces the size limit and the memory budget. */
export class BodyUpload implements BudgetHolder {
  readonly servedMark = 0
  readonly #parts: BodyUploadParts
  #chunks: Buffer[] = []
  #sizeBytes = 0
  #countedBytes = 0
  #isOver = false

  constructor(parts: BodyUploadParts) {
    this.#parts = parts
  }

  get state(): ClientState {
    return this.#parts.request.complete ? 'waiting' : 'transferring'
  }

  get transferredBytes(): number {
    return transferredBytesOf(this.#parts.request.socket)
  }

  evict(reason: string): void {
    this.#reject(new BrokerError('REQUEST_TIMEOUT', reason))
  }

  start(): void {
    const { request, source } = this.#parts
    source.on('data', (chunk: Buffer) => this.#add(chunk))
    source.on('end', () => this.#end())
    // Only decompression errors need a response. An error on the request stream means that the client has disconnected.
    if (source !== request)
      source.on('error', ({ message }: Error) =>
        this.#reject(
          new BrokerError(
            'INVALID_REQUEST',
            `the request body cannot be decompressed with its content-encoding: ${message}`,
          ),
        ),
      )
    // Fires when the connection has been idle for too long, for example because the upload has stalled.
    request.on('timeout', () => {
      if (this.#isOver) request.destroy()
      else
        this.#reject(new BrokerError('REQUEST_TIMEOUT', 'timed out waiting for the rest of the request body'))
    })
  }

  #add(chunk: Buffer): void {
    if (this.#isOver) return
    this.#sizeBytes += chunk.length
    const rejection = this.#count()
    if (rejection === undefined) this.#chunks.push(chunk)
    else this.#reject(rejection)
    if (this.#sizeBytes > SMALL_BODY_BYTES) this.#awaitTurn(chunk.length)
  }

  #awaitTurn(chunkBytes: number): void {
    const turn = uploadTurn(this.#sizeBytes, chunkBytes)
    if (turn === undefined) return
    const { source } = this.#parts
    source.pause()
    void turn.then(() => source.resume())
  }

  #end(): void {
    if (this.#isOver) return
    this.#isOver = true
    if (this.#countedBytes > 0) this.#parts.budget.endUpload(this)
    const [first] = this.#chunks
    const isWhole = first !== undefined && this.#chunks.length === 1
    this.#parts.done(undefined, isWhole ? first : Buffer.concat(this.#chunks, this.#sizeBytes))
  }

  /** Discards the rest of the body, or the client could block on sending and never read the error response. */
  #reject(error: BrokerError): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#chunks = []
    this.#release()
    const { request, source, done } = this.#parts
    if (source !== request) {
      request.unpipe().resume()
      source.destroy()
    }
    done(error, null)
  }

  #count(): BrokerError | undefined {
    const { bodyBytesMax, budget, request, response } = this.#parts
    if (this.#sizeBytes > bodyBytesMax) return tooLarge(bodyBytesMax)
    if (this.#sizeBytes <= SMALL_BODY_BYTES) return undefined
    const moreBytes = this.#sizeBytes - this.#countedBytes
    if (!budget.take(moreBytes, this)) return budget.rejection()
    if (this.#countedBytes === 0) {
      // The response to a pipelined request does not close with its connection.
      const release = (): void => {
        this.#isOver = true
        this.#release()
        socket.off('close', release)
      }
      const { socket } = request
      response.once('close', release)
      if (response.socket === null) socket.once('close', release)
    }
    this.#countedBytes += moreBytes
    return undefined
  }

  #release(): void {
    const { budget } = this.#parts
    budget.endUpload(this)
    budget.release(this.#countedBytes)
    this.#countedBytes = 0
  }
}

export function tooLarge(bodyBytesMax: number): BrokerError {
  return new BrokerError('PAYLOAD_TOO_LARGE', `the request body exceeds the limit of ${bodyBytesMax} bytes`)
}
