import type { BrokerAnswer } from '../broker-status.js'
import type { BrokerView } from '../broker-view.js'

/** A broker of the cluster, and what was learnt of it. */
export interface BrokerReport {
  /** `broker 2` */
  readonly name: string
  readonly address: string
  /** What the cluster says of it; undefined when the cluster does not answer, or does not know it. */
  readonly view: BrokerView | undefined
  /** Its own answer, or why there is none. */
  readonly answer: BrokerAnswer | string
}
