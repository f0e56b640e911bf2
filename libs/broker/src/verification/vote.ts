export interface Abstention {
  readonly broker: number
  readonly reason: string
}

/** A replica's digest of each part, or the reason why it has no vote. */
export type Ballot = Abstention | { readonly broker: number; readonly digests: Record<string, string> }

export interface Vote {
  /** The parts in which any two replicas differ. */
  readonly parts: readonly string[]
  /** The brokers that agree with a majority of all replicas in each of those parts. */
  readonly same: readonly number[]
  readonly different: readonly number[]
}

export interface Verdict extends Vote {
  readonly unchecked: readonly Abstention[]
}

/**
 * Takes one ballot from every replica. If all that vote agree, they match even without a majority.
 *
 * A replica whose state was discarded, or is about to be, abstains and does not serve that state. An abstention counts
 * towards the total of which a majority is needed. Without a majority, health blames no broker.
 */
export function vote(all: readonly Ballot[]): Verdict {
  const ballots = all.filter((ballot) => 'digests' in ballot)
  const support = (part: string, { digests }: (typeof ballots)[number]): number =>
    ballots.filter((other) => other.digests[part] === digests[part]).length
  const parts = Object.keys(ballots[0]?.digests ?? {}).filter(
    (part) => support(part, ballots[0]!) < ballots.length,
  )
  const same = ballots
    .filter((ballot) => parts.every((part) => support(part, ballot) > all.length / 2))
    .map(({ broker }) => broker)
  const different = ballots.map(({ broker }) => broker).filter((id) => !same.includes(id))
  return { parts, same, different, unchecked: all.filter((ballot) => 'reason' in ballot) }
}
