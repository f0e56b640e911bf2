import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { ScenarioResult } from './scenario.js'

const MISSING_SHOWN_MAX = 20
const COVERED = 'covered '

/** The pairs of options and commands that the seeds have covered. A file carries them from one campaign to the next. */
export class PairCoverage {
  readonly #file: string | undefined
  readonly #covered: Set<string>
  #valid: readonly string[] | undefined

  constructor(file: string | undefined) {
    this.#file = file
    const lines = file !== undefined && existsSync(file) ? readFileSync(file, 'utf8').split('\n') : []
    this.#covered = new Set(
      lines.filter((line) => line.startsWith(COVERED)).map((line) => line.slice(COVERED.length)),
    )
  }

  add({ covered, valid }: NonNullable<ScenarioResult['pairs']>): void {
    this.#valid ??= valid()
    for (const pair of covered) this.#covered.add(pair)
    if (this.#file === undefined) return
    mkdirSync(path.dirname(this.#file), { recursive: true })
    writeFileSync(
      this.#file,
      this.#valid.map((pair) => `${this.#covered.has(pair) ? COVERED : 'missing '}${pair}\n`).join(''),
    )
  }

  /** Empty if no seed has reported pairs. */
  summary(): readonly string[] {
    if (this.#valid === undefined) return []
    const missing = this.#valid.filter((pair) => !this.#covered.has(pair))
    const count = this.#valid.length
    return [
      `${count - missing.length} of ${count} valid pairs of options and commands covered; ${this.#file ?? '--coverage <file>'} lists them all`,
      ...missing.slice(0, MISSING_SHOWN_MAX).map((pair) => `  missing: ${pair}`),
    ]
  }
}
