import type { Socket } from 'node:net'

interface Handle {
  readonly bytesWritten: number
  readonly writeQueueSize: number
  /** The TCP handle of a TLS socket. */
  readonly _parent?: Handle | null
}

/**
 * Returns how many bytes the kernel has accepted from a TCP or TLS socket. Node's public counters change only
 * when a whole write ends, so this reads the handle, as Node's own socket timeout does.
 */
export function sentBytesOf(socket: Socket): number {
  const own = (socket as { readonly _handle?: Handle | null })._handle
  const handle = own?._parent ?? own
  return handle ? handle.bytesWritten - handle.writeQueueSize : 0
}
