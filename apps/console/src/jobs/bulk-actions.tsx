import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { useMay } from '../permissions.js'
import { BulkDialog, type BulkVerb } from './bulk-dialog.js'
import type { JobPlace } from './job-place.js'
import { filterOf, type JobSearch } from './job-search.js'
import type { ListedState } from './job-tabs.js'

interface BulkParts extends JobPlace {
  /** Absent in a list of all states. */
  readonly state: ListedState | undefined
  readonly search: JobSearch | undefined
  readonly deadLetterTopic: string
  readonly onDone: () => void
}

/** Offers to retry or cancel all jobs of a list, on every page. */
export function useBulkActions({ state, deadLetterTopic, ...parts }: BulkParts): {
  readonly buttons: readonly ComponentChildren[]
  readonly dialog: ComponentChildren
} {
  const { topic, search } = parts
  const may = useMay()
  const [verb, setVerb] = useState<BulkVerb>()
  const allowed: Record<BulkVerb, ListedState[]> = { Retry: [], Cancel: [] }
  if (may('retryJobs', topic)) {
    allowed.Retry.push('retrying')
    if (may('redrive', deadLetterTopic) && may('produce', topic)) allowed.Retry.push('failed')
  }
  if (may('cancelJobs', topic)) allowed.Cancel.push('delayed', 'waiting', 'active', 'retrying')
  const listed = (one: BulkVerb) => allowed[one].filter((other) => other === (state ?? other))
  const isSelectable = search === undefined || filterOf(search) !== undefined
  return {
    buttons: (['Retry', 'Cancel'] as const)
      .filter((one) => isSelectable && listed(one).length > 0)
      .map((one) => (
        <button
          key={one}
          type="button"
          class={one === 'Cancel' ? 'dangerous' : ''}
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
