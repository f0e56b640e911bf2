import { TLSSocket } from 'node:tls'
import { BrokerError } from '@sluice/domain'
import { secureRandomBytes } from '@sluice/foundation'
import type { RpcCredentials } from '@sluice/rpc'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import type { Credentials } from './cluster-credentials.js'
import { fetchDirectly, type HttpRequestInit } from './http-client.js'

/** The authentication scheme in the `www-authenticate` and `authorization` headers. */
const SCHEME = 'Sluice'
/** The oldest unused nonce is evicted first, and its client has to request a new one. */
const NONCES_MAX = 10_000

interface ProofOptions {
  /** Returns true for a request that is authorised by other means. */
  readonly admits?: (request: FastifyRequest) => Promise<boolean>
  /** Named in the challenge, so that a client without the secret can tell clusters apart. */
  readonly clusterId?: () => string
}

/**
 * Makes a server require the cluster secret or a cluster certificate for everything except health checks. A client with
 * neither receives a single-use nonce, and retries with a proof of the secret for that nonce, method and path.
 */
export function requireProof(
  app: FastifyInstance,
  credentials: RpcCredentials & Pick<Credentials, 'needsSecret'>,
  { admits = () => Promise.resolve(false), clusterId = () => '' }: ProofOptions = {},
): void {
  if (!isProofRequired(credentials)) return
  const { secrets, tls, needsSecret } = credentials
  const takesCertificates = tls?.isMutual === true && needsSecret !== true
  const nonces = new Set<string>()
  app.addHook('onRequest', (request, reply, done) => {
    const { method, url, headers, routeOptions } = request
    const { socket } = request.raw
    const isCertified = takesCertificates && socket instanceof TLSSocket && socket.authorized
    if (isCertified || routeOptions.url?.startsWith('/health/') === true) {
      done()
      return
    }
    const { nonce = '', proof = '' } = parametersOf(headers.authorization)
    if (nonces.delete(nonce) && secrets.find(requestStatement(nonce, method, url), proof) !== undefined) {
      done()
      return
    }
    admits(request).then((isAdmitted) => {
      if (isAdmitted) {
        done()
        return
      }
      const realm = encodeURIComponent(clusterId())
      void reply.header('www-authenticate', `${SCHEME} nonce="${newNonce(nonces)}", realm="${realm}"`)
      const message =
        'this request requires the cluster secret: send it with the sluice command, with the --data-dir of the cluster, or with SLUICE_CLUSTER_SECRET or SLUICE_CLUSTER_SECRET_FILE set'
      done(new BrokerError('CLUSTER_SECRET_REQUIRED', message, { outcome: 'no' }))
    }, done)
  })
}

export function isProofRequired({ secrets, tls }: RpcCredentials): boolean {
  return !secrets.acceptsNone || (tls?.isMutual === true && !tls.takesPlain)
}

function newNonce(nonces: Set<string>): string {
  const next = secureRandomBytes(16).toString('hex')
  nonces.add(next)
  for (const oldest of nonces) {
    if (nonces.size <= NONCES_MAX) break
    nonces.delete(oldest)
  }
  return next
}

/**
 * Sends an HTTP request to another process of the cluster. It uses TLS if the cluster does, and responds to an
 * authentication challenge with a proof that it knows the cluster secret.
 */
export async function fetchWithProof(
  address: string,
  init: HttpRequestInit,
  { secrets, tls }: RpcCredentials,
): Promise<Response> {
  const context = tls?.isMutual === true ? tls.context : undefined
  const url = context === undefined ? address : address.replace(/^http:/, 'https:')
  const response = await fetchDirectly(url, init, context)
  const { nonce } = parametersOf(response.headers.get('www-authenticate') ?? undefined)
  if (response.status !== 401 || nonce === undefined || !secrets.isSet) return response
  const { pathname, search } = new URL(url)
  const proof = secrets.prove(requestStatement(nonce, init.method ?? 'GET', pathname + search))
  const authorization = `${SCHEME} nonce="${nonce}", proof="${proof}"`
  return fetchDirectly(url, { ...init, headers: { ...init.headers, authorization } }, context)
}

/** Returns the id of the cluster that demands its secret in a response. Brokers before 0.11.0 name none. */
export function challengerOf(response: Response): string | undefined {
  const { realm } = parametersOf(response.headers.get('www-authenticate') ?? undefined)
  return realm === undefined ? undefined : decodeURIComponent(realm)
}

function requestStatement(nonce: string, method: string, url: string): string {
  return JSON.stringify(['sluice-http', nonce, method, url])
}

function parametersOf(header: string | undefined): Partial<Record<string, string>> {
  if (header?.startsWith(`${SCHEME} `) !== true) return {}
  return Object.fromEntries(
    Array.from(header.matchAll(/(\w+)="([^"]*)"/g), ([, name, value]) => [name!, value!] as const),
  )
}
