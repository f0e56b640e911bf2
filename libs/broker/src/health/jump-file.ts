import path from 'node:path'
import { type AcceptedJump, readIfPresent, SerialQueue, writeDurably } from '@sluice/foundation'
import type { ClusterClock } from '@sluice/service'
import type { Logger } from 'pino'

const FILE_NAME = 'clock-jumps.json'
const FORMAT = 1

/** Keeps the cluster clock's newest jumps across restarts. The file exists only after the first jump. */
export class JumpFile {
  readonly #path: string
  readonly #clock: ClusterClock
  readonly #writes = new SerialQueue()
  #saved = textOf([])
  /** The content of the latest write, which may have failed. */
  #attempted: string | undefined

  constructor(dataDirectory: string, clock: ClusterClock) {
    this.#path = path.join(dataDirectory, FILE_NAME)
    this.#clock = clock
  }

  async load(logger: Logger): Promise<void> {
    this.#clock.saveWith(() => this.#saveOnce())
    try {
      this.#saved = (await readIfPresent(this.#path)) ?? this.#saved
      this.#clock.restore(parse(this.#saved))
    } catch (err) {
      logger.warn(
        { err },
        `could not read ${FILE_NAME}; messages published during a clock jump may expire early`,
      )
    }
  }

  async save(): Promise<void> {
    const text = textOf(this.#clock.history)
    if (text !== this.#saved) await this.#write(text)
  }

  /** Requests wait for this write, so only `save` reports and retries a failure. */
  #saveOnce(): Promise<void> | undefined {
    const text = textOf(this.#clock.history)
    if (text !== (this.#attempted ?? this.#saved)) void this.#write(text)
    return this.#writes.pending
  }

  #write(text: string): Promise<void> {
    this.#attempted = text
    return this.#writes.run(async () => {
      if (text !== this.#saved) await writeDurably(this.#path, text)
      this.#saved = text
    })
  }
}

function textOf(jumps: readonly AcceptedJump[]): string {
  return `${JSON.stringify({ format: FORMAT, jumps })}\n`
}

function parse(text: string): readonly AcceptedJump[] {
  const { format, jumps } = (JSON.parse(text) ?? {}) as Record<string, unknown>
  if (format === FORMAT && Array.isArray(jumps) && jumps.every(isJump)) return jumps
  throw new Error(`expected a list of jumps in format ${FORMAT}`)
}

function isJump(value: unknown): value is AcceptedJump {
  const { from, to, sizeMs } = (value ?? {}) as Record<string, unknown>
  return [from, to, sizeMs].every((field) => typeof field === 'number' && field >= 0)
}
