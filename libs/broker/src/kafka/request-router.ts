import { type Clock, delay, noteActivity, TurnBudget } from '@sluice/foundation'
import {
  type Api,
  API_VERSIONS,
  decodeRequest,
  ElementBudget,
  encodeResponse,
  ErrorCode,
  FETCH,
  hasErrorCode,
  MessageLimitError,
  ProtocolError,
  type RequestHeader,
  SASL_AUTHENTICATE,
  SASL_HANDSHAKE,
} from '@sluice/kafka-protocol'
import type { Handler, RequestContext } from './handler.js'
import { LARGE_REQUEST_LIMITS, LargeRequests } from './large-requests.js'
import type { SaslSession } from './sasl-session.js'

/** The APIs that a client may use before it is authenticated. */
const PUBLIC: readonly Api[] = [API_VERSIONS, SASL_HANDSHAKE, SASL_AUTHENTICATE]
/** The longest single wait for a key's rate limit. */
const THROTTLE_MS_MAX = 1000
const REQUESTS_PER_TURN = 128
const PUBLIC_REQUESTS_PER_TURN = 32

/** Checks a request's authentication, rate limit and size, and passes it to the handler of its API. */
export class RequestRouter {
  readonly #handlers: ReadonlyMap<number, Handler>
  readonly #apis: readonly Api[]
  readonly #clock: Clock
  readonly #budget = new TurnBudget(REQUESTS_PER_TURN)
  readonly #publicBudget = new TurnBudget(PUBLIC_REQUESTS_PER_TURN)
  readonly #large = new LargeRequests()
  /** Separate, so that waiting fetches cannot block the produce requests that would end their wait. */
  readonly #largeFetches = new LargeRequests()

  constructor(handlers: readonly Handler[], clock: Clock) {
    this.#handlers = new Map(handlers.map((handler) => [handler.api.key, handler]))
    this.#apis = [...PUBLIC, ...handlers.map(({ api }) => api)].sort((a, b) => a.key - b.key)
    this.#clock = clock
  }

  isPipelined({ apiKey }: RequestHeader): boolean {
    return this.#handlers.get(apiKey)?.isPipelined === true
  }

  /**
   * Returns the bytes of the response, which are none for a request that gets no response.
   * @throws Error if the connection must be closed, because no response can report the problem
   */
  async respond(
    header: RequestHeader,
    frame: Uint8Array,
    context: RequestContext,
    sasl: SaslSession,
  ): Promise<readonly Uint8Array[]> {
    const { apiKey, apiVersion, correlationId } = header
    const handler = this.#handlers.get(apiKey)
    if (handler === undefined)
      return this.#respondPublicly(header, frame, context, sasl).catch((error: unknown) =>
        rejectionOf(
          error,
          PUBLIC.find(({ key }) => key === apiKey),
          header,
          context,
        ),
      )
    await this.#budget.spend(1)
    checkAdmitted(context)
    const waitMs = context.access.countRequest()
    const throttleTimeMs = waitMs === 0 ? 0 : await this.#throttle(waitMs, context)
    const { api } = handler
    noteActivity(api.name)
    try {
      const response = (await this.#serve(handler, header, frame, context)) as object | undefined
      if (response === undefined) return []
      return encodeResponse(
        api,
        apiVersion,
        correlationId,
        throttleTimeMs === 0 ? response : { ...response, throttleTimeMs },
      )
    } catch (error) {
      return rejectionOf(error, api, header, context)
    }
  }

  /** Serves a small request at once. A large one stays encoded until there is room for it. */
  #serve(
    { api, respond }: Handler,
    header: RequestHeader,
    frame: Uint8Array,
    context: RequestContext,
  ): unknown {
    let request: unknown
    try {
      request = decodeRequest(api, header, frame, new ElementBudget(LARGE_REQUEST_LIMITS.smallElementsMax))
    } catch (error) {
      if (!(error instanceof MessageLimitError)) throw error
      const large = api.key === FETCH.key ? this.#largeFetches : this.#large
      return large.run(context.tenant, async (elements) => {
        checkAdmitted(context)
        return await respond(decodeRequest(api, header, frame, elements), context)
      })
    }
    return respond(request, context)
  }

  /** Waits until the key's rate limit allows the request. Returns how long that took, in milliseconds. */
  async #throttle(firstMs: number, { access, signal }: RequestContext): Promise<number> {
    const startedMs = this.#clock.monotonic()
    for (let waitMs = firstMs; waitMs > 0; waitMs = access.countRequest())
      await delay(Math.min(waitMs, THROTTLE_MS_MAX), signal)
    checkAdmitted({ access })
    return Math.ceil(this.#clock.monotonic() - startedMs)
  }

  async #respondPublicly(
    header: RequestHeader,
    frame: Uint8Array,
    { client }: RequestContext,
    sasl: SaslSession,
  ): Promise<readonly Uint8Array[]> {
    const { apiKey, apiVersion, correlationId } = header
    await this.#publicBudget.spend(1)
    switch (apiKey) {
      case API_VERSIONS.key: {
        // Every client can read version 0, and then retries with a version from the list.
        const isKnown = API_VERSIONS.codecOf(apiVersion) !== undefined
        if (isKnown) client.softwareName ??= softwareNameOf(header, frame)
        const errorCode = isKnown ? ErrorCode.NONE : ErrorCode.UNSUPPORTED_VERSION
        return encodeResponse(API_VERSIONS, isKnown ? apiVersion : 0, correlationId, {
          errorCode,
          apiKeys: this.#apis.map((api) => ({
            apiKey: api.key,
            minVersion: api.versionMin,
            maxVersion: api.versionMax,
          })),
        })
      }
      case SASL_HANDSHAKE.key: {
        const { mechanism } = decodeRequest(SASL_HANDSHAKE, header, frame)
        return encodeResponse(
          SASL_HANDSHAKE,
          apiVersion,
          correlationId,
          await sasl.handshake(mechanism, apiVersion),
        )
      }
      case SASL_AUTHENTICATE.key: {
        const { authBytes } = decodeRequest(SASL_AUTHENTICATE, header, frame)
        return encodeResponse(
          SASL_AUTHENTICATE,
          apiVersion,
          correlationId,
          await sasl.authenticate(authBytes),
        )
      }
      default:
        throw new ProtocolError(`The API with the key ${apiKey} is not supported.`)
    }
  }
}

/** The response does not depend on the request's body, so a malformed one is no error. */
function softwareNameOf(header: RequestHeader, frame: Uint8Array): string | undefined {
  try {
    return decodeRequest(API_VERSIONS, header, frame).clientSoftwareName || undefined
  } catch {
    return undefined
  }
}

/** Returns the response to a request that exceeds a limit. Any other error is rethrown. */
function rejectionOf(
  error: unknown,
  api: Api | undefined,
  { apiVersion, correlationId }: RequestHeader,
  { onRejected }: RequestContext,
): readonly Uint8Array[] {
  if (api === undefined || !(error instanceof MessageLimitError)) throw error
  const errorMessage = `${api.name}: ${error.message}`
  // Without an error code, an empty response would look like a success.
  if (!hasErrorCode(api, apiVersion)) throw new ProtocolError(errorMessage)
  onRejected(errorMessage)
  return encodeResponse(api, apiVersion, correlationId, {
    errorCode: ErrorCode.INVALID_REQUEST,
    errorMessage,
  })
}

function checkAdmitted({ access }: Pick<RequestContext, 'access'>): void {
  if (!access.isAdmitted)
    throw new ProtocolError(
      'The client has no valid access key. It must authenticate with SASL PLAIN or OAUTHBEARER.',
    )
}
