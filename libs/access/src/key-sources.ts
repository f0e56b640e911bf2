import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { messageOf, systemClock } from '@sluice/foundation'
import { loadUndici } from '@sluice/service'
import type Undici from 'undici'
import type { KeySource } from './signing-keys.js'
import { KeyFileError, type KeySet, parseJwks } from './token-keys.js'

/** Below the 5 s for which a load balancer waits for a manager's check. */
const DOWNLOAD_MS = 3000
const JWKS_BYTES_MAX = 1024 * 1024
/** How long downloaded keys outlast an outage of the identity provider. */
const TRUSTED_MS = 3_600_000
const LOOPBACK_NAME = /^(?:localhost|127(?:\.\d+){3}|\[::1\])$/

/**
 * Reads the file once immediately.
 * @throws KeyFileError
 */
export function keyFileSource(setting: string, path: string, parse: (file: Buffer) => KeySet): KeySource {
  let content: Buffer
  try {
    content = readFileSync(path)
  } catch (error) {
    throw unreadable(error)
  }
  const load = async (): Promise<KeySet> =>
    parse(await readFile(path).catch((error: unknown) => Promise.reject(unreadable(error))))
  return { setting, initial: parse(content), load }
}

/** @throws Error unless the URL uses HTTPS or is on loopback, because an attacker who replaces the keys can forge tokens */
export function jwksUrlSource(text: string, timeoutMs = DOWNLOAD_MS): KeySource {
  const url = URL.canParse(text) ? new URL(text) : undefined
  const isSecure =
    url?.protocol === 'https:' || (url?.protocol === 'http:' && LOOPBACK_NAME.test(url.hostname))
  if (url === undefined || !isSecure || url.username !== '' || url.password !== '')
    throw new Error('it must be an https URL, or an http URL on loopback, without a user name or password')
  const load = async (): Promise<KeySet> => {
    const undici = await loadUndici()
    const signal = systemClock.timeoutSignal(timeoutMs)
    const body = await download(undici, url, signal).catch((cause: unknown) => {
      // `fetch` reports every network failure as "fetch failed", with the details in its cause.
      const reason = signal.aborted
        ? `no response within ${timeoutMs} ms`
        : messageOf((cause as Error).cause ?? cause)
      throw new Error(reason, { cause })
    })
    return parseJwks(body)
  }
  return { setting: 'SLUICE_JWT_JWKS_URL', trustedMs: TRUSTED_MS, load }
}

async function download(undici: typeof Undici, url: URL, signal: AbortSignal): Promise<string> {
  // An HTTP/2 connection would stay in use after a timeout, although it may be dead.
  const dispatcher = undici
    .getGlobalDispatcher()
    .compose(
      (dispatch) => (options, handler) => dispatch({ ...options, allowH2: false } as typeof options, handler),
    )
  // A redirect could lead to plain HTTP.
  const { status, body } = await undici.fetch(url, { dispatcher, signal, redirect: 'manual' })
  if (status !== 200 || body === null) {
    await body?.cancel()
    throw new Error(`it responded with HTTP status ${status}`)
  }
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    bytes += chunk.length
    if (bytes > JWKS_BYTES_MAX) throw new Error(`its response exceeds ${JWKS_BYTES_MAX} bytes`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString()
}

function unreadable(error: unknown): KeyFileError {
  return new KeyFileError(`it cannot be read (${(error as NodeJS.ErrnoException).code ?? 'unknown error'})`)
}
