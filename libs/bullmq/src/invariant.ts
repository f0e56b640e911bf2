import { channel } from 'node:diagnostics_channel'

/** The channel on which the client library also reports violations. Only Sluice's own tests and drills subscribe to it. */
const violations = channel('sluice:invariant')

/** Reports a false condition that the backend's own code guarantees. It never throws, because it runs in the user's process. */
export function invariant(condition: boolean, message: string): void {
  if (!condition) violations.publish(new Error(`Violated invariant: ${message}`))
}
