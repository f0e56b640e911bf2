/** The settings of a Raft benchmark process, passed as a JSON argument. */
export interface RaftMemberSettings {
  /** This node's index, starting at 0. */
  readonly index: number
  /** The ports of all nodes. */
  readonly ports: readonly number[]
  /** The directory of the write-ahead log. */
  readonly directory: string
}

/** The load that a benchmark process is asked to generate. */
export interface LayerLoad {
  readonly inFlight: number
  readonly seconds: number
}
