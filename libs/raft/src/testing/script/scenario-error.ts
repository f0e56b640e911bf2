/** A Raft test scenario cannot be run, because a command is unknown or invalid at that point. */
export class ScenarioError extends Error {
  override readonly name = 'ScenarioError'
}
