import { type BulkJobsRequest, formatJobCursor, type JobCursor } from '@sluice/contracts'
import { hasFeature } from '@sluice/domain'
import { BulkWalk, foreignCursor } from '../bulk-walk.js'

/**
 * Returns whether a request needs an `UnboundedWalk`. An operation that began below feature level 8 stays unbounded
 * after the level is raised.
 */
export function isUnbounded({ isKeyOnly, after }: BulkJobsRequest, featureLevel: number): boolean {
  return isKeyOnly && (after ? after.kind !== 'bulk' : !hasFeature(featureLevel, 'bulkSelection'))
}

/** The walk of feature level 7. It has the cursors of a job list, and continues to the current end of each partition. */
export class UnboundedWalk extends BulkWalk {
  override readonly isBounded = false

  override start(): Promise<void> {
    const after = this.request.after as JobCursor | undefined
    const includesDelayed = this.request.states.includes('delayed')
    if (after?.kind === 'delayed' && !includesDelayed) throw foreignCursor()
    if (includesDelayed && after?.kind !== 'partition')
      this.delayed = {
        from: after?.kind === 'delayed' ? after.from : [0, 0],
        sequenceEnd: Infinity,
        checkedTo: 0,
      }
    const start = after?.kind === 'partition' ? after : { partition: 1, offset: 0 }
    this.ranges = [...this.partitions.keys()]
      .filter((partition) => partition >= start.partition)
      .map((partition) => ({
        partition,
        from: partition === start.partition ? start.offset : 0,
        to: Infinity,
      }))
    return Promise.resolve()
  }

  override endDelayed(): Promise<void> {
    this.delayed = undefined
    return Promise.resolve()
  }

  protected override cursor(): string {
    const { delayed, range } = this
    if (delayed !== undefined) return formatJobCursor({ kind: 'delayed', from: delayed.from })
    return formatJobCursor({ kind: 'partition', partition: range!.partition, offset: range!.from })
  }
}
