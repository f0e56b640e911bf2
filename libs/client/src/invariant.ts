import { channel } from 'node:diagnostics_channel'

/**
 * Receives an `Error` for each violated invariant. Only Sluice's own tests and drills subscribe to it. The library runs in the
 * user's process, so unlike a service, it never throws for a violation.
 */
const violations = channel('sluice:invariant')

/** Reports a condition that is false although the library's own code guarantees it. */
export function invariant(condition: boolean, message: string): void {
  if (!condition) violations.publish(new Error(`Violated invariant: ${message}`))
}

/** Returns whether violations are observed. A condition that loops or allocates is evaluated only then. */
export function areInvariantsChecked(): boolean {
  return violations.hasSubscribers
}
