import { type IncomingMessage, request as sendRequest } from 'node:http'
import type { Socket } from 'node:net'
import { connect as connectSecurely, type SecureContext } from 'node:tls'
import { systemClock } from '@sluice/foundation'
import { takeConnection } from './outgoing-connection.js'

export type UpgradeResponse =
  | {
      readonly kind: 'upgraded'
      readonly response: IncomingMessage
      readonly socket: Socket
      readonly head: Buffer
    }
  | { readonly kind: 'refused'; readonly response: IncomingMessage }

const UPGRADE_MS = 15_000

/** Uses plain HTTP without `secureContext`. Throws if the manager cannot be reached or does not respond in time. */
export function requestUpgrade(
  url: URL,
  headers: Readonly<Record<string, string>>,
  signal: AbortSignal,
  secureContext: SecureContext | undefined,
): Promise<UpgradeResponse> {
  return new Promise((resolve, reject) => {
    const { hostname, port } = url
    const host = hostname.replace(/^\[(.+)\]$/, '$1')
    const release = takeConnection({ isLasting: true })
    const upstream = sendRequest(url, {
      headers,
      signal,
      ...(secureContext === undefined
        ? { agent: false }
        : { createConnection: () => connectSecurely({ host, port: Number(port), secureContext }) }),
    })
    let isUpgraded = false
    upstream.once('close', () => isUpgraded || release())
    const timer = systemClock.setTimeout(
      () => upstream.destroy(new Error(`no response to the WebSocket upgrade within ${UPGRADE_MS} ms`)),
      UPGRADE_MS,
    )
    upstream.once('close', () => systemClock.clearTimeout(timer))
    upstream.on('error', reject)
    upstream.once('response', (response) => {
      systemClock.clearTimeout(timer)
      resolve({ kind: 'refused', response })
    })
    upstream.once('upgrade', (response, socket, head) => {
      systemClock.clearTimeout(timer)
      isUpgraded = true
      socket.on('error', () => socket.destroy()).once('close', release)
      resolve({ kind: 'upgraded', response, socket, head })
    })
    upstream.end()
  })
}

/** @param headers alternating names and values */
export function headOf(firstLine: string, headers: readonly string[]): string {
  const lines = [firstLine]
  for (let i = 0; i < headers.length; i += 2) lines.push(`${headers[i]!}: ${headers[i + 1]!}`)
  return `${lines.join('\r\n')}\r\n\r\n`
}
