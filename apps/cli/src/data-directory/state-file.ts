import { messageOf } from '@sluice/foundation'
import { type ClusterState, writeClusterFile } from './cluster-file.js'
import type { Terminal } from '../terminal/terminal.js'

const RETRY_MS = 1000

/**
 * Keeps the state file true while a cluster runs. The cluster does not need it before its next start: a state that cannot be
 * written, as on a full disk, is written as soon as that works again.
 */
export class StateFile {
  readonly #path: string
  readonly #terminal: Pick<Terminal, 'notice'>
  #unwritten: ClusterState | undefined
  #retry: NodeJS.Timeout | undefined

  constructor(path: string, terminal: Pick<Terminal, 'notice'>) {
    this.#path = path
    this.#terminal = terminal
  }

  write(state: ClusterState): void {
    const wasFailing = this.#unwritten !== undefined
    this.#unwritten = state
    try {
      writeClusterFile(this.#path, state)
      this.#unwritten = undefined
      if (wasFailing) this.#terminal.notice(`${this.#path} is written again`)
    } catch (error) {
      if (!wasFailing)
        this.#terminal.notice(
          `${this.#path} cannot be written (${messageOf(error)}); the cluster goes on, and it is tried again`,
        )
    }
    clearTimeout(this.#retry)
    this.#retry = this.#unwritten === undefined ? undefined : this.#scheduleRetry(this.#unwritten)
  }

  /** Tries no more. */
  close(): void {
    clearTimeout(this.#retry)
  }

  #scheduleRetry(state: ClusterState): NodeJS.Timeout {
    return setTimeout(() => this.write(state), RETRY_MS).unref()
  }
}
