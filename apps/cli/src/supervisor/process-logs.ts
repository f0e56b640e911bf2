import { join } from 'node:path'
import { messageOf } from '@sluice/foundation'
import { LogFile } from '../data-directory/log-file.js'
import type { Terminal } from '../terminal/terminal.js'

/**
 * Writes the log files of the processes. A line that cannot be written, for example on a full disk, is dropped, and the
 * terminal shows one warning per outage.
 */
export class ProcessLogs {
  readonly #directory: string
  readonly #terminal: Pick<Terminal, 'notice'>
  readonly #files = new Map<string, LogFile>()
  #isFailing = false

  constructor(directory: string, terminal: Pick<Terminal, 'notice'>) {
    this.#directory = directory
    this.#terminal = terminal
  }

  append(processName: string, line: string): void {
    const known = this.#files.get(processName)
    const file = known ?? new LogFile(join(this.#directory, `${processName}.log`))
    if (known === undefined) this.#files.set(processName, file)
    try {
      file.append(line)
      if (this.#isFailing) this.#terminal.notice(`logging to ${this.#directory} has resumed`)
      this.#isFailing = false
    } catch (error) {
      if (!this.#isFailing)
        this.#terminal.notice(
          `logs cannot be written to ${this.#directory} (${messageOf(error)}); the cluster keeps running without them`,
        )
      this.#isFailing = true
    }
  }

  close(): void {
    for (const file of this.#files.values()) file.close()
  }
}
