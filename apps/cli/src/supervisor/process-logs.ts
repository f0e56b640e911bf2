import { join } from 'node:path'
import { messageOf } from '@sluice/foundation'
import { LogFile } from '../data-directory/log-file.js'
import type { Terminal } from '../terminal/terminal.js'

/**
 * The log files of the processes. A cluster does not need them to work: a line that cannot be written, as on a full disk, is
 * lost, which the terminal says once for as long as it lasts.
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
      if (this.#isFailing) this.#terminal.notice(`logs are written to ${this.#directory} again`)
      this.#isFailing = false
    } catch (error) {
      if (!this.#isFailing)
        this.#terminal.notice(
          `logs cannot be written to ${this.#directory} (${messageOf(error)}); the cluster goes on without them`,
        )
      this.#isFailing = true
    }
  }

  close(): void {
    for (const file of this.#files.values()) file.close()
  }
}
