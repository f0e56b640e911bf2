import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Transform } from 'node:stream'
import { createBrotliDecompress, createGunzip, createInflate } from 'node:zlib'
import { authorizationOf } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { BodyBudget } from '../forwarding/body-budget.js'
import { type BodyDone, BodyUpload, SMALL_BODY_BYTES, tooLarge } from '../forwarding/body-upload.js'
import type { ClientAccess } from '../managers/client-access.js'

const UNPACKERS: ReadonlyMap<string, () => Transform> = new Map<string, () => Transform>([
  ['gzip', createGunzip],
  ['x-gzip', createGunzip],
  ['deflate', createInflate],
  ['br', createBrotliDecompress],
])

interface BodyReaderParts {
  readonly bodyBytesMax: number
  readonly budget: BodyBudget
  readonly access: Pick<ClientAccess, 'authenticate'>
}

/**
 * Buffers and decompresses request bodies. The memory budget counts the bytes received, not the declared
 * `Content-Length`. A body that is compressed or may be large is read only after the client is authenticated.
 */
export class BodyReader {
  readonly #bodyBytesMax: number
  readonly #budget: BodyBudget
  readonly #access: BodyReaderParts['access']

  constructor({ bodyBytesMax, budget, access }: BodyReaderParts) {
    this.#bodyBytesMax = bodyBytesMax
    this.#budget = budget
    this.#access = access
  }

  read(request: IncomingMessage, response: ServerResponse, done: BodyDone): void {
    const announcedBytes = announcedBytesOf(request)
    const isChunked = request.headers['transfer-encoding'] !== undefined
    if (announcedBytes === 0 && !isChunked) {
      done(undefined, null)
      return
    }
    const isCheap = !isChunked && announcedBytes <= SMALL_BODY_BYTES && encodingOf(request) === 'identity'
    const authenticating = isCheap ? undefined : this.#access.authenticate(authorizationOf(request.headers))
    if (authenticating === undefined) this.#upload(request, response, done)
    else
      authenticating.then(
        () => {
          if (!request.socket.destroyed) this.#upload(request, response, done)
        },
        (error: unknown) => done(error as BrokerError, null),
      )
  }

  #upload(request: IncomingMessage, response: ServerResponse, done: BodyDone): void {
    const encoding = encodingOf(request)
    const rejection = this.#rejection(announcedBytesOf(request), encoding)
    if (rejection !== undefined) {
      done(rejection, null)
      return
    }
    const unpacker = UNPACKERS.get(encoding)?.()
    if (unpacker !== undefined) response.once('close', () => unpacker.destroy())
    const source = unpacker === undefined ? request : request.pipe(unpacker)
    new BodyUpload({
      request,
      response,
      source,
      bodyBytesMax: this.#bodyBytesMax,
      budget: this.#budget,
      done,
    }).start()
  }

  /** Returns an error if the headers alone are reason to reject the request, before its body is read. */
  #rejection(announcedBytes: number, encoding: string): BrokerError | undefined {
    if (encoding !== 'identity' && !UNPACKERS.has(encoding))
      return new BrokerError(
        'UNSUPPORTED_MEDIA_TYPE',
        `content-encoding ${encoding} is not supported; use one of ${[...UNPACKERS.keys()].join(', ')}`,
      )
    if (announcedBytes > this.#bodyBytesMax) return tooLarge(this.#bodyBytesMax)
    const isOver = announcedBytes > SMALL_BODY_BYTES && !this.#budget.makeRoom(announcedBytes)
    return isOver ? this.#budget.rejection() : undefined
  }
}

function announcedBytesOf({ headers }: IncomingMessage): number {
  return Number(headers['content-length'] ?? 0)
}

function encodingOf({ headers }: IncomingMessage): string {
  return headers['content-encoding']?.trim().toLowerCase() ?? 'identity'
}
