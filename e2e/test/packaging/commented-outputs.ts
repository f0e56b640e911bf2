import { existsSync, readFileSync } from 'node:fs'

/** A call of `console.log()`, and the comment that shows its output. */
const COMMENTED = /\bconsole\.log\((.*) \/\/ (.+)$/gm

export function hasCommentedOutput(program: string): boolean {
  return program.search(COMMENTED) !== -1
}

/** Compares the output of examples with their comments. It tracks each call, because another one may print the same text. */
export class CommentedOutputs {
  readonly #file: string
  readonly #calls: { readonly id: number; readonly line: string; readonly shown: string }[] = []
  #nextId = 0

  /** @param file where the examples record their output */
  constructor(file: string) {
    this.#file = file
  }

  /** Returns a program whose commented calls also record what they print. */
  track(program: string): string {
    if (!hasCommentedOutput(program)) return program
    const tracked = program.replaceAll(COMMENTED, (line, rest: string, shown: string) => {
      const id = this.#nextId++
      this.#calls.push({ id, line, shown })
      return `logCommented(${id}, ${rest}`
    })
    return `${tracked}
      import { appendFileSync as appendCommented } from 'node:fs'
      import { format as formatCommented } from 'node:util'
      function logCommented(id, ...values) {
        appendCommented(${JSON.stringify(this.#file)}, JSON.stringify([id, formatCommented(...values)]) + '\\n')
        console.log(...values)
      }`
  }

  /** Describes each call since the last check that has not printed exactly its comment. */
  takeMismatches(): string[] {
    const lines = existsSync(this.#file) ? readFileSync(this.#file, 'utf8').trimEnd().split('\n') : []
    const records = lines.map((line) => JSON.parse(line) as readonly [id: number, text: string])
    return this.#calls.splice(0).flatMap(({ id, line, shown }) => {
      const printed = records.flatMap(([its, text]) => (its === id ? [text] : []))
      return printed.join('\n') === shown ? [] : [`${line} printed ${JSON.stringify(printed)}`]
    })
  }
}
