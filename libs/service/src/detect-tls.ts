import type { Socket } from 'node:net'

/** First byte of a TLS connection: a handshake record. No HTTP request or Kafka frame begins with it. */
const HANDSHAKE = 22

/**
 * Calls `next` when a connection's first byte has arrived, and leaves that byte unread. A connection that ends before
 * then is closed. The caller limits the wait.
 */
export function detectTls(socket: Socket, next: (isTls: boolean) => void): void {
  const fail = (): void => void socket.destroy()
  const look = (): void => {
    const first = socket.read(1) as Buffer | null
    if (first === null) return
    socket.off('readable', look).off('error', fail).off('end', fail)
    socket.unshift(first)
    next(first[0] === HANDSHAKE)
  }
  socket.on('error', fail).on('end', fail).on('readable', look)
}
