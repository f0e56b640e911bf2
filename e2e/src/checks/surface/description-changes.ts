import { createHash } from 'node:crypto'
import type { Descriptions } from './descriptions.js'

/** Lists the reviewed changes of descriptions since the last release. */
export const RECORDS_FILE = 'e2e/fixtures/changed-descriptions.txt'

const RECORD = /^(?:rewording (?<reworded>[^#]+)|correction (?<corrected>[^#]+) # [^<].*)$/

interface Change {
  /** A hash of the names and both texts, followed by the first name. */
  readonly id: string
  readonly names: readonly string[]
  readonly before: string
  readonly after: string
}

/** Returns a message for each changed description without a record, and for each invalid or stale record. */
export function descriptionFaults(released: Descriptions, current: Descriptions, records: string): string[] {
  const unrecorded = new Map(changesOf(released, current).map((change) => [change.id, change]))
  const faults: string[] = []
  for (const line of records.split('\n').map((one) => one.trim())) {
    if (line === '' || line.startsWith('#')) continue
    const { reworded, corrected } = RECORD.exec(line)?.groups ?? {}
    const id = reworded ?? corrected
    if (id === undefined)
      faults.push(
        `This line of ${RECORDS_FILE} must be "rewording <hash> <name>" or "correction <hash> <name> # <what was wrong>":\n${line}`,
      )
    else if (!unrecorded.delete(id))
      faults.push(`Delete this line from ${RECORDS_FILE}, because it is stale or a duplicate:\n${line}`)
  }
  return [...faults, ...Array.from(unrecorded.values(), instructions)]
}

/** Names that share a description, such as an inherited option, share one change. */
function changesOf(released: Descriptions, current: Descriptions): Change[] {
  const changes = new Map<string, Omit<Change, 'id'>>()
  for (const [name, texts] of Object.entries(released)) {
    const now = current[name] ?? []
    const before = texts.filter((text) => !now.includes(text)).join(' ')
    if (before === '') continue
    const after = now.filter((text) => !texts.includes(text)).join(' ')
    const key = JSON.stringify([before, after])
    changes.set(key, { names: [...(changes.get(key)?.names ?? []), name], before, after })
  }
  return Array.from(changes.values(), (change) => {
    const hash = createHash('sha256').update(JSON.stringify(change)).digest('hex').slice(0, 8)
    return { ...change, id: `${hash} ${change.names[0]}` }
  })
}

function instructions({ id, names, before, after }: Change): string {
  return [
    `The description of ${names[0]}${names.length > 1 ? ` and ${names.length - 1} more` : ''} has changed.`,
    `  released: ${before}`,
    `  current:  ${after === '' ? '(none)' : after}`,
    `If released programs behave differently, restore the behaviour. Otherwise add one of these lines to ${RECORDS_FILE}:`,
    `rewording ${id}`,
    `correction ${id} # <what was wrong>`,
  ].join('\n')
}
