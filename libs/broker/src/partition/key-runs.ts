import { keyHashes, offsetsIn } from '@sluice/domain'
import type { MessageRange } from './partition-reader.js'

/** Messages in a row that have the same key, or none. Those that were compacted away count as messages without one. */
export interface KeyRun {
  readonly key: number | undefined
  readonly to: number
}

/** The keys of the messages that one call goes through; each batch is read once. */
export class KeyRuns {
  #from = 0
  /** In order, without gaps. */
  #runs: KeyRun[] = []
  #passed = 0

  /** Forgets what was read before. */
  read({ from, to, batches }: MessageRange): void {
    this.#from = from
    this.#runs = []
    this.#passed = 0
    for (const batch of batches) {
      const keys = keyHashes(batch)
      for (const [i, offset] of offsetsIn(batch, 0, Number.MAX_SAFE_INTEGER).entries()) {
        if (offset < from || offset >= to) continue
        this.#add(undefined, offset)
        this.#add(keys[i], offset + 1)
      }
    }
    this.#add(undefined, to)
  }

  /** `undefined` when the message at `from` was not read. */
  at(from: number): KeyRun | undefined {
    if (from < this.#from) return undefined
    this.#from = from
    // Callers go forwards.
    while (this.#passed < this.#runs.length && this.#runs[this.#passed]!.to <= from) this.#passed++
    return this.#runs[this.#passed]
  }

  #add(key: number | undefined, to: number): void {
    const last = this.#runs.at(-1)
    if (to === (last?.to ?? this.#from)) return
    if (last !== undefined && last.key === key) this.#runs[this.#runs.length - 1] = { key, to }
    else this.#runs.push({ key, to })
  }
}
