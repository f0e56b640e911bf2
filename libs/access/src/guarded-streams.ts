import type { Socket } from 'node:net'
import { sharedInterval } from '@sluice/foundation'
import type { AccessControl } from './access-control.js'
import type { Caller } from './caller.js'

const LOOK_MS = 1000

/** Closes a stream's connection when its access key expires or is revoked. */
export class GuardedStreams {
  readonly #access: Pick<AccessControl, 'isValid'>
  readonly #open = new Map<Socket, Caller>()
  readonly #stop: () => void

  constructor(access: Pick<AccessControl, 'isValid'>, lookMs = LOOK_MS) {
    this.#access = access
    this.#stop = sharedInterval(lookMs, () => this.#look())
  }

  /** @param caller `undefined` without access control */
  add(connection: Socket, caller: Caller | undefined): void {
    if (caller === undefined) return
    this.#open.set(connection, caller)
    connection.once('close', () => this.#open.delete(connection))
  }

  close(): void {
    this.#stop()
  }

  #look(): void {
    for (const [connection, caller] of this.#open) if (!this.#access.isValid(caller)) connection.destroy()
  }
}
