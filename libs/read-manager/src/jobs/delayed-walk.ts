import type { CancelledSelection, CancelSelectedCall } from '@sluice/contracts'
import type { BrokerError } from '@sluice/domain'
import type { BulkRun } from './bulk-page.js'

type Step = Pick<CancelSelectedCall, 'from' | 'sequenceEnd' | 'checkedTo' | 'keys' | 'countMax' | 'isDryRun'>

interface DelayedPage extends Pick<CancelledSelection, 'checkedTo' | 'keys' | 'next'> {
  /** The number of jobs that the step has changed, or would change. */
  readonly count: number
}

interface DelayedChange<Page> {
  send(step: Step): Promise<Page>
  /** Adds a page's jobs to the response's counts. It is called after the walk has advanced past the page. */
  add(page: Page, step: Step): void
}

/** The most delayed jobs that a paging cursor lists for the next request to change. */
const NAMED_MAX = 500

/**
 * Cancels or promotes the next delayed jobs, a page at a time.
 * @param rejection if set, no job is changed, and this error is thrown as soon as one is selected
 */
export async function walkDelayed<Page extends DelayedPage>(
  { request: { isDryRun }, walk }: BulkRun,
  rejection: BrokerError | undefined,
  change: DelayedChange<Page>,
): Promise<void> {
  while (walk.delayed !== undefined && (await walk.pace())) {
    const { keys, tally, ...position } = walk.delayed
    // If the operation has a `limit`, a request changes only the jobs that its paging cursor lists, so that a resent
    // request changes no others.
    const isNaming = walk.left !== undefined && keys === undefined && !isDryRun
    const countMax =
      keys === undefined && walk.left !== undefined
        ? Math.min(walk.left, isNaming ? NAMED_MAX : Infinity)
        : undefined
    const step = { ...position, keys, countMax, isDryRun: isDryRun || isNaming || rejection !== undefined }
    const page = await walk.track(change.send(step), ({ count }) => !step.isDryRun && count > 0)
    if (rejection !== undefined && page.count > 0) throw rejection
    const taken = walk.take(page.keys ?? [])
    if (isNaming && taken.length > 0) {
      // The cursor names the jobs but does not advance past them, so that the next request finds a job again if it has
      // been rescheduled or has become due.
      walk.delayed = { ...position, tally, keys: taken }
      break
    }
    if (page.next === undefined) await walk.endDelayed()
    else walk.delayed = { ...position, tally, from: page.next, checkedTo: page.checkedTo }
    change.add(page, step)
  }
}
