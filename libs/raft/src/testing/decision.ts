/**
 * The kinds of external input to a simulation (decisions), with their parameters. All parameters are numbers, so that a
 * decision fits on one line of text. Nodes and groups are given by id, and `node` 0 in a client operation means the
 * presumed leader. A mask has bit `id - 1` set for each node. Times are in milliseconds.
 */
const FIELDS = {
  // Client calls. `key` selects one of the group's registers, and `size` is the command size in bytes.
  write: ['group', 'node', 'key', 'count', 'size'],
  swap: ['group', 'node', 'key'],
  read: ['group', 'node', 'key'],
  // Operator actions. A membership change is sent to the leader.
  transfer: ['group', 'to'],
  campaign: ['group', 'node'],
  addVoter: ['group', 'node'],
  addLearner: ['group', 'node'],
  addPromotable: ['group', 'node'],
  remove: ['group', 'node'],
  demote: ['group', 'node'],
  members: ['group', 'voters', 'learners'],
  checkpoint: ['group', 'node'],
  compact: ['group', 'node', 'keep'],
  reopen: ['group', 'node', 'ms'],
  recreate: ['group', 'voters', 'learners', 'ms'],
  // Process faults. `kept` is the share of unsynced writes that survives, in thousandths.
  crash: ['node', 'ms', 'kept'],
  crashInTurn: ['node', 'sends', 'ms', 'kept'],
  crashAll: ['ms', 'kept'],
  stop: ['node', 'ms'],
  destroy: ['node', 'joint'],
  // The whole log is lost, including synced writes. With `machine` 1, the state machine's own state survives.
  loseLog: ['node', 'ms', 'machine'],
  // The disk is copied, and reverted to that copy after `afterMs`. With `machine` 0, the node keeps its epoch and marks.
  rollBack: ['node', 'afterMs', 'ms', 'machine'],
  pause: ['node', 'ms', 'ticksFirst'],
  clock: ['node', 'percent'],
  diskStall: ['node', 'ms'],
  // Network faults. `direction` is 0 for both, 1 for inbound and 2 for outbound.
  cut: ['from', 'to', 'ms'],
  isolate: ['node', 'direction', 'ms'],
  split: ['mask', 'ms'],
  bridge: ['node', 'mask', 'ms'],
  reset: ['from', 'to', 'notices'],
  replay: ['from', 'to', 'count'],
  corrupt: ['from', 'to', 'at', 'value'],
} as const

export type DecisionKind = keyof typeof FIELDS

export type DecisionOf<K extends DecisionKind> = { readonly atMs: number; readonly kind: K } & {
  readonly [F in (typeof FIELDS)[K][number]]: number
}

/** One input at its virtual time: a line of a replay script. */
export type Decision = { [K in DecisionKind]: DecisionOf<K> }[DecisionKind]

export class ScriptError extends Error {
  override readonly name = 'ScriptError'
}

/** For example `812.25 crash node=2 ms=120 kept=300`. */
export function formatDecision(decision: Decision): string {
  const values = new Map<string, unknown>(Object.entries(decision))
  const fields = FIELDS[decision.kind].map((field) => `${field}=${String(values.get(field))}`)
  return [String(decision.atMs), decision.kind, ...fields].join(' ')
}

/** @throws ScriptError */
export function parseDecision(line: string): Decision {
  const [at = '', kind = '', ...rest] = line.trim().split(/\s+/)
  if (!isDecisionKind(kind)) throw new ScriptError(`unknown action in the simulation script: ${line}`)
  const fields: readonly string[] = FIELDS[kind]
  const given = rest.map((part) => part.split('='))
  if (given.length !== fields.length || given.some(([name], i) => name !== fields[i]))
    throw new ScriptError(`${kind} requires the fields ${fields.join(', ')}: ${line}`)
  const numbers = [at, ...given.map(([, value = '']) => value)].map(Number)
  if (numbers.some((number) => !Number.isFinite(number) || number < 0))
    throw new ScriptError(`fields must be non-negative numbers: ${line}`)
  const parsed = { atMs: numbers[0], kind, ...Object.fromEntries(fields.map((f, i) => [f, numbers[i + 1]])) }
  return parsed as unknown as Decision
}

function isDecisionKind(text: string): text is DecisionKind {
  return Object.hasOwn(FIELDS, text)
}
