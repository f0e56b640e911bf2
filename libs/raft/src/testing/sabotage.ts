/**
 * Bugs that can be injected deliberately into the simulated disks, state machines and nodes around the Raft library. An
 * invariant check must detect each of them.
 */
export const SABOTAGES = [
  'reports-writes-before-sync',
  'forgets-votes',
  'skips-an-entry',
  'applies-twice',
  'reads-without-asking',
  'acknowledges-before-commit',
  'snapshots-miss-an-entry',
  'never-answers-reads',
  'hides-lost-logs',
] as const

export type Sabotage = (typeof SABOTAGES)[number]
