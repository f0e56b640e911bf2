import type { Socket } from 'node:net'

interface WithHandle {
  readonly _handle?: { readonly bytesWritten: number; readonly writeQueueSize: number } | null
}

/**
 * Returns how many bytes the kernel has accepted from a TCP socket, also under TLS. Node's public counters change only
 * when a whole write ends, so this reads the handle, as Node's own socket timeout does.
 */
export function sentBytesOf(socket: Socket): number {
  const handle = (tcpSocketOf(socket) as WithHandle)._handle
  return handle ? handle.bytesWritten - handle.writeQueueSize : 0
}

/** Returns the TCP socket that carries a TLS socket, or else the socket itself. */
export function tcpSocketOf(socket: Socket): Socket {
  return (socket as { readonly _parent?: Socket | null })._parent ?? socket
}

/** Counts both directions below TLS, whose records of 16 KiB would hide the progress of a slow link. */
export function transferredBytesOf(socket: Socket): number {
  const tcp = tcpSocketOf(socket)
  return tcp.bytesRead + sentBytesOf(tcp)
}
