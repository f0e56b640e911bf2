import { readdir } from 'node:fs/promises'
import { connect } from 'node:net'
import { json } from 'node:stream/consumers'
import type { Closers } from '@sluice/foundation'
import { temporaryFolder } from '../peers/servers/temporary-folder.js'
import { type Span, TRACE_CHECKOUT, TRACE_DIRECTORY, traceSocket } from './span.js'

export interface Traces {
  /** The environment with which a cluster of the checkout is traced. */
  readonly env: Readonly<Record<string, string>>
  /** Returns the spans of these processes since the previous call. The first call starts the recording. */
  take(pids: readonly number[]): Promise<Span[]>
}

export async function openTraces(checkout: string, closers: Closers): Promise<Traces> {
  const directory = await temporaryFolder('traces', closers)
  return {
    env: {
      NODE_OPTIONS: `--import=${new URL('./tracer.js', import.meta.url).href}`,
      [TRACE_DIRECTORY]: directory,
      [TRACE_CHECKOUT]: checkout,
    },
    async take(pids) {
      const files = await readdir(directory)
      const sockets = pids
        .map((pid) => traceSocket(directory, pid))
        .filter((socket) => files.some((file) => socket.endsWith(`/${file}`)))
      return (await Promise.all(sockets.map((socket) => json(connect(socket)) as Promise<Span[]>))).flat()
    },
  }
}
