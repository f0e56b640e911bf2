import { createHash } from 'node:crypto'
import { correctionFault, CORRECTION_FORMS, type Evidence } from './corrections.js'
import type { Descriptions } from './descriptions.js'
import { valueBreaks, type Values } from './values.js'

/** Lists the reviewed changes of descriptions and values since the last release. */
export const RECORDS_FILE = 'e2e/fixtures/changed-descriptions.txt'

const RECORD = /^(?:rewording (?<reworded>[^#]+)|correction (?<corrected>[^#]+) # (?<reason>.+))$/

interface Described {
  readonly descriptions: Descriptions
  readonly values: Values
}

interface Difference {
  readonly name: string
  readonly before: string
  readonly after: string
}

interface Change {
  /** A hash of the names and both texts, followed by the first name. */
  readonly id: string
  readonly subject: 'description' | 'value'
  readonly names: readonly string[]
  readonly before: string
  readonly after: string
}

/** Returns a message for each changed description or value without a record, and for each invalid or stale record. */
export function changeFaults(
  released: Described,
  current: Described,
  records: string,
  evidence: Evidence,
): string[] {
  const changes = [
    ...changesOf('value', valueBreaks(released.values, current.values)),
    ...changesOf('description', changedTexts(released.descriptions, current.descriptions)),
  ]
  const unrecorded = new Map(changes.map((change) => [change.id, change]))
  const faultOf = (line: string): string | undefined => {
    const { reworded, corrected, reason } = RECORD.exec(line)?.groups ?? {}
    const id = reworded ?? corrected
    if (id === undefined)
      return 'it must be "rewording <hash> <name>" or "correction <hash> <name> # <reason>"'
    const change = unrecorded.get(id)
    if (change === undefined) return 'it is stale or a duplicate, so delete it'
    if (reason === undefined && change.subject === 'value') return 'a changed value is not a rewording'
    unrecorded.delete(id)
    return reason === undefined ? undefined : correctionFault(reason, evidence)
  }
  const faults = records
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
    .flatMap((line) => {
      const fault = faultOf(line)
      return fault === undefined
        ? []
        : [`This line of ${RECORDS_FILE} is invalid, because ${fault}:\n${line}`]
    })
  return [...faults, ...Array.from(unrecorded.values(), instructions)]
}

function changedTexts(released: Descriptions, current: Descriptions): Difference[] {
  return Object.entries(released).flatMap(([name, texts]) => {
    const now = current[name] ?? []
    const before = texts.filter((text) => !now.includes(text)).join(' ')
    const after = now.filter((text) => !texts.includes(text)).join(' ')
    return before === '' ? [] : [{ name, before, after }]
  })
}

/** Names with the same difference, such as an inherited option, share one change. */
function changesOf(subject: Change['subject'], differences: readonly Difference[]): Change[] {
  const changes = new Map<string, Omit<Change, 'id' | 'subject'>>()
  for (const { name, before, after } of differences) {
    const key = JSON.stringify([before, after])
    changes.set(key, { names: [...(changes.get(key)?.names ?? []), name], before, after })
  }
  return Array.from(changes.values(), (change) => {
    const hash = createHash('sha256').update(JSON.stringify(change)).digest('hex').slice(0, 8)
    return { ...change, subject, id: `${hash} ${change.names[0]}` }
  })
}

function instructions({ id, subject, names, before, after }: Change): string {
  const isValue = subject === 'value'
  return [
    `The ${subject} of ${names[0]}${names.length > 1 ? ` and ${names.length - 1} more` : ''} has changed.`,
    `  released: ${before === '' ? '(none)' : before}`,
    `  current:  ${after === '' ? '(none)' : after}`,
    isValue
      ? `Restore it. Only if it was a wrong result, add one of these lines to ${RECORDS_FILE}:`
      : `If released programs behave differently, restore the behaviour. Otherwise add one of these lines to ${RECORDS_FILE}:`,
    ...(isValue ? [] : [`rewording ${id}`]),
    ...CORRECTION_FORMS.map((form) => `correction ${id} # ${form}`),
  ].join('\n')
}
