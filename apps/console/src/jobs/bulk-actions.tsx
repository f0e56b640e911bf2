import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { useMay } from '../permissions.js'
import { BulkDialog, type BulkVerb } from './bulk-dialog.js'
import type { JobPlace } from './job-place.js'
import type { JobSearch } from './job-search.js'
import type { ListedState } from './job-tabs.js'

interface BulkParts extends JobPlace {
  /** Absent in a list of all states. */
  readonly state: ListedState | undefined
  readonly search: JobSearch | undefined
  readonly deadLetterTopic: string
  readonly onDone: () => void
}

/** Offers to retry, cancel or discard all jobs of a list, on every page. */
export function useBulkActions({ state, deadLetterTopic, ...parts }: BulkParts): {
  readonly buttons: readonly ComponentChildren[]
  readonly dialog: ComponentChildren
} {
  const { topic } = parts
  const may = useMay()
  const [verb, setVerb] = useState<BulkVerb>()
  const allowed: Record<BulkVerb, ListedState[]> = { Retry: [], Cancel: [], Discard: [] }
  if (may('retryJobs', topic)) {
    allowed.Retry.push('retrying')
    if (may('redrive', deadLetterTopic) && may('produce', topic)) allowed.Retry.push('failed')
  }
  if (may('cancelJobs', topic)) allowed.Cancel.push('delayed', 'waiting', 'active', 'retrying')
  if (may('discardJobs', topic) && may('discard', deadLetterTopic) && may('produce', topic))
    allowed.Discard.push('failed')
  // A list of all states offers to discard only its failed jobs.
  if (may('discardJobs', topic) && state === 'completed') allowed.Discard.push('completed')
  const listed = (one: BulkVerb) => allowed[one].filter((other) => other === (state ?? other))
  return {
    buttons: (['Retry', 'Cancel', 'Discard'] as const)
      .filter((one) => listed(one).length > 0)
      .map((one) => (
        <button
          key={one}
          type="button"
          class={one === 'Retry' ? '' : 'dangerous'}
          onClick={() => setVerb(one)}
        >
          {one} all
        </button>
      )),
    dialog: verb && (
      <BulkDialog
        {...parts}
        verb={verb}
        allowed={allowed[verb]}
        listed={listed(verb)}
        onClose={() => setVerb(undefined)}
      />
    ),
  }
}
