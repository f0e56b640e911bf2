import { once } from 'node:events'
import { connect, isIP, type Socket } from 'node:net'
import { checkServerIdentity, connect as connectTls } from 'node:tls'
import { networkReason } from '@sluice/foundation'
import { API_VERSIONS, decodeResponse, encodeRequest, ErrorCode, FrameReader } from '@sluice/kafka-protocol'
import type { KafkaAddress } from '../../../data-directory/cluster-file.js'

const TIMEOUT_MS = 5000
const RESPONSE_BYTES_MAX = 65_536

/**
 * Sends ApiVersions, the first request of every Kafka client, in plaintext and then over TLS. The request needs no
 * credentials.
 *
 * @returns why a client cannot use the address, or undefined if it can
 */
export async function probeKafka({ host, port }: KafkaAddress): Promise<string | undefined> {
  const plain = withDeadline(connect({ host, port }))
  try {
    await once(plain, 'connect')
  } catch (error) {
    return networkReason(error)
  }
  if (await servesKafka(plain)) return undefined
  // This command may not know the CA that clients trust, so it verifies only the host name of the certificate.
  const name = isIP(host) === 0 ? { servername: host } : {}
  const secure = withDeadline(connectTls({ host, port, ...name, rejectUnauthorized: false }))
  let mismatch: Error | undefined
  secure.once('secureConnect', () => (mismatch = checkServerIdentity(host, secure.getPeerCertificate())))
  if (!(await servesKafka(secure))) return 'the server at this address does not respond to Kafka requests'
  return mismatch && `the TLS certificate does not include ${host}`
}

function withDeadline<T extends Socket>(socket: T): T {
  const timer = setTimeout(() => socket.destroy(new Error(`no response within ${TIMEOUT_MS} ms`)), TIMEOUT_MS)
  return socket.once('close', () => clearTimeout(timer))
}

/** Sends ApiVersions and closes the socket. Returns whether a successful response arrived. */
async function servesKafka(socket: Socket): Promise<boolean> {
  const frames = new FrameReader(() => RESPONSE_BYTES_MAX)
  try {
    socket.write(
      Buffer.concat(encodeRequest(API_VERSIONS, 0, { correlationId: 1, clientId: 'sluice-doctor' }, {})),
    )
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      frames.push(chunk)
      const frame = frames.next()
      if (frame !== undefined) return decodeResponse(API_VERSIONS, 0, frame).errorCode === ErrorCode.NONE
    }
    return false
  } catch {
    return false
  } finally {
    socket.destroy()
  }
}
