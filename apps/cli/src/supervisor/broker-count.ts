import type { KnownBroker, KnownBrokers } from '../commands/known-brokers.js'
import { StartRefusedError } from './start-refused.js'

/** The brokers that a start is to run. */
export interface BrokerChoice {
  readonly founderCount: number
  readonly added: readonly KnownBroker[]
  /** Numbers of brokers that are new, to be added to the cluster once it runs. */
  readonly joining: readonly number[]
}

/**
 * @param wanted how many brokers there are to be; undefined: as many as there are
 * @param gone ids of brokers that the cluster refuses for good
 * @throws StartRefusedError when there are more than are wanted
 */
export function chooseBrokers(
  known: KnownBrokers,
  wanted: number | undefined,
  gone: ReadonlySet<number>,
): BrokerChoice {
  const { founderCount, nextNumber } = known
  const added = known.added.filter(({ id }) => !gone.has(id))
  const founders = Array.from({ length: founderCount }, (_, index) => index + 1)
  const ids = [...founders.filter((id) => !gone.has(id)), ...added.map(({ id }) => id)]
  const missing = (wanted ?? ids.length) - ids.length
  if (missing < 0) throw new StartRefusedError(tooFewText(ids, ids.length + missing))
  const firstNew = Math.max(nextNumber, ...Array.from(gone, (id) => id + 1))
  return { founderCount, added, joining: Array.from({ length: missing }, (_, index) => firstNew + index) }
}

function tooFewText(ids: readonly number[], wanted: number): string {
  const last = ids.at(-1)
  return (
    `This cluster has ${ids.length} brokers (${ids.join(', ')}), and was to be started with ${wanted}. Brokers leave while the cluster runs, ` +
    `so that others take over what they hold: start it without --brokers and SLUICE_BROKER_COUNT, call DELETE /broker/${last}, ` +
    `wait until GET /brokers does not list that broker any more, and stop the cluster`
  )
}
