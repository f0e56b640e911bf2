import { readFileSync } from 'node:fs'
import { afterAll, expect } from '@jest/globals'
import { messageOf } from '@sluice/foundation'
import { textOf } from '../packaging/documented-code.js'

/** Each belongs to one test file, which runs all of its cases. */
const CHECKS = ['guides', 'examples', 'django', 'python-guide', 'python-types', 'node', 'python'] as const

type Check = (typeof CHECKS)[number]

export interface Failure {
  readonly name: string
  readonly message: string
}

/** The cases of one check that the last release passed, and that this version breaks on purpose. */
export class IntendedBreaks {
  readonly #check: Check
  readonly #listed = new Set<string>()
  readonly #failed = new Set<string>()

  /** @throws Error if any line is malformed, or names no break of the changelog's newest version */
  constructor(
    check: Check,
    list = readFileSync(new URL('intended-breaks.txt', import.meta.url), 'utf8'),
    changelog = textOf('CHANGELOG.md'),
  ) {
    this.#check = check
    const entries = breakEntriesOf(changelog)
    for (const line of list.split('\n').filter((one) => one !== '' && !one.startsWith('#'))) {
      const [, itsCheck, name = '', words = ''] = /^(\S+) \| (.+) \| (\S.*)$/.exec(line) ?? []
      if (!CHECKS.some((known) => known === itsCheck))
        throw new Error(`"${line}" must be "<check> | <case> | <entry>", with one of ${CHECKS.join(', ')}.`)
      if (entries.filter((entry) => entry.startsWith(words)).length !== 1)
        throw new Error(`Exactly one entry under "Breaks" in CHANGELOG.md must begin with "${words}".`)
      if (itsCheck === check) this.#listed.add(name)
    }
  }

  /** Runs a case. @throws Error if it fails and is not listed */
  readonly run = async (name: string, body: () => unknown): Promise<void> => {
    try {
      await body()
    } catch (error) {
      const unintended = this.unintended([{ name, message: messageOf(error) }])
      if (unintended !== '') throw new Error(unintended, { cause: error })
    }
  }

  /** Records failed cases, and describes those that are not listed. */
  unintended(failures: readonly Failure[]): string {
    for (const { name } of failures) this.#failed.add(name)
    return failures
      .filter(({ name }) => !this.#listed.has(name))
      .map(({ name, message }) => `"${this.#check} | ${name}" is not in intended-breaks.txt:\n${message}`)
      .join('\n\n')
  }

  /** Returns the listed cases that have not failed. */
  stale(): readonly string[] {
    return [...this.#listed].filter((name) => !this.#failed.has(name))
  }
}

/** Returns the breaks of a check, and fails the test file at its end if a listed case has not failed. */
export function expectIntendedBreaks(check: Check): IntendedBreaks {
  const breaks = new IntendedBreaks(check)
  afterAll(() => expect({ staleBreaks: breaks.stale() }).toEqual({ staleBreaks: [] }))
  return breaks
}

function breakEntriesOf(changelog: string): readonly string[] {
  const newest = changelog.split(/^## /m)[1] ?? ''
  const section = newest.split(/^### /m).find((text) => text.startsWith('Breaks\n')) ?? ''
  return section.split(/^- /m).slice(1)
}
