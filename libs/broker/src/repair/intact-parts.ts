import {
  decodePartitionCommand,
  type PartitionCommand,
  type PartitionSnapshot,
  PartitionState,
  type PartName,
  partNamesOf,
} from '@sluice/partition'
import { partOfTable } from '@sluice/persistence'
import { EntryKind } from '@sluice/raft'
import { entriesOf, type Log } from './accepted-state.js'

type Kind = PartitionCommand['kind']
export type LogPosition = Pick<PartitionSnapshot, 'appliedIndex' | 'appliedTerm'>

/** The parts of `state` that match their proofs. Its other parts are absent or empty. */
export interface IntactParts {
  readonly names: readonly PartName[]
  readonly state: PartitionSnapshot
}

/** As in `PartitionState.apply`. */
const CHANGED_BY: Readonly<Record<Kind, readonly PartName[]>> = {
  append: ['sequences', 'sources', 'heldKeys', 'dedupKeys', 'transactions', 'storedTickets', 'prioritySpans'],
  compact: [],
  cursors: ['cursors'],
  fence: ['fenced'],
  trim: ['cursors', 'transactions', 'prioritySpans'],
  'remove-source': ['sources'],
  'advance-source': ['sources'],
  'remove-keys': ['dedupKeys'],
  'held-keys': ['heldKeys', 'storedTickets'],
  transaction: ['transactions'],
  'remove-aborts': ['transactions'],
  close: [],
}

/** What else a replay of each part reads. */
const NEEDS: Readonly<Record<PartName, readonly (PartName | 'batches')[]>> = {
  cursors: [],
  sequences: ['transactions'],
  fenced: ['batches'],
  sources: [],
  heldKeys: [],
  dedupKeys: [],
  transactions: [],
  storedTickets: ['heldKeys'],
  prioritySpans: [],
}

export function partOf(table: string): PartName | undefined {
  return table === 'job_tickets' ? 'storedTickets' : partOfTable(table)
}

export function intactNamesOf(damagedTables: readonly string[]): readonly PartName[] {
  return partNamesOf(NEEDS).filter((name) => !damagedTables.some((table) => partOf(table) === name))
}

export function onlyParts(state: PartitionSnapshot, names: readonly PartName[]): IntactParts {
  const others = partNamesOf(NEEDS).filter((name) => !names.includes(name))
  return {
    names,
    state: {
      ...state,
      ...partsIn(
        new PartitionState().snapshot(() => false),
        others,
      ),
    },
  }
}

/** An absent part is `undefined`, so that the result also replaces a part with an empty one. */
export function partsIn(state: PartitionSnapshot, names: readonly PartName[]): Partial<PartitionSnapshot> {
  return Object.fromEntries(names.map((name) => [name, state[name]]))
}

/**
 * Returns the parts whose value at another committed position follows from the log: at a later one by a replay, and at an
 * earlier one if no entry has changed them since. Only the parts and the position of the result are valid.
 * @returns `undefined` if the log lacks the entries in between
 */
export async function partsAt(
  target: LogPosition,
  parts: IntactParts,
  log: Log,
): Promise<IntactParts | undefined> {
  const { state, names } = parts
  if (state.appliedIndex === target.appliedIndex)
    return state.appliedTerm === target.appliedTerm ? parts : undefined
  if (![state, target].every((position) => isInLog(position, log))) return undefined
  const isForward = state.appliedIndex < target.appliedIndex
  const [first, last] = isForward ? [state, target] : [target, state]
  const replay = isForward ? new PartitionState(state) : undefined
  const storedTickets = [...(state.storedTickets ?? [])]
  const changed = new Set<PartName>()
  for await (const { kind, index, term, data } of entriesOf(log, last.appliedIndex, first.appliedIndex)) {
    const command = kind === EntryKind.COMMAND ? decodePartitionCommand(data).kind : undefined
    const touched = command === undefined ? [] : CHANGED_BY[command]
    for (const name of touched) changed.add(name)
    // A trim needs the end offset.
    if (command === 'append' || touched.some((name) => names.includes(name))) replay?.apply(index, term, data)
    else replay?.skip(index, term)
    storedTickets.push(...(replay?.drain({ groupId: 0, topic: '', number: 0 })?.storedTickets ?? []))
  }
  // Later tickets do no harm, because the log adds them anyway.
  const isDerived = (name: PartName): boolean =>
    isForward
      ? NEEDS[name].every((need) => need !== 'batches' && names.includes(need))
      : name === 'storedTickets'
  const { appliedIndex, appliedTerm } = target
  return onlyParts(
    { ...(replay?.snapshot() ?? state), storedTickets, appliedIndex, appliedTerm },
    names.filter((name) => !changed.has(name) || isDerived(name)),
  )
}

function isInLog({ appliedIndex, appliedTerm }: LogPosition, log: Log): boolean {
  return (
    log.compactedIndex <= appliedIndex &&
    appliedIndex <= log.lastIndex &&
    log.term(appliedIndex) === appliedTerm
  )
}
