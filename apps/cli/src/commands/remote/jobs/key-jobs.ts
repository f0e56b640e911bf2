import type { Sluice } from '@sluice/client'
import { printRows, type RemoteFlags } from '../remote-command.js'
import type { MessageContext } from '../message-context.js'
import { EXIT } from './job-outcome.js'
import { otherGroupsText } from './job-text.js'

export interface KeyFlags extends RemoteFlags {
  readonly group: string
  readonly key: string
  readonly delayed?: boolean
}

export async function cancelKeyJobs(
  sluice: Sluice,
  topic: string,
  flags: KeyFlags,
  context: MessageContext,
): Promise<void> {
  const { group, key, delayed } = flags
  const { otherGroups, ...counts } = await sluice.cancelJobs(topic, { group, key, delayed })
  printRows(context, flags, {
    rows: [[`Cancelled ${jobsText(counts.cancelled)}.${otherGroupsText(otherGroups)}`]],
    response: { ...counts, other_groups: otherGroups },
  })
  if (counts.cancelling === 0) return
  context.notes.failure(
    `still cancelling ${jobsText(counts.cancelling)}: a handler that has not stopped may complete its job`,
  )
  context.process.exitCode = EXIT.unfinished
}

export async function retryKeyJobs(
  sluice: Sluice,
  topic: string,
  flags: KeyFlags,
  context: MessageContext,
): Promise<void> {
  const counts = await sluice.retryJobs(topic, { group: flags.group, key: flags.key })
  printRows(context, flags, { rows: [[`Retried ${jobsText(counts.retried)}.`]], response: counts })
  if (counts.skipped === 0) return
  context.notes.failure(
    `skipped ${jobsText(counts.skipped)} whose message and key were deleted; redrive the dead letters instead`,
  )
  context.process.exitCode = EXIT.unknown
}

function jobsText(count: number): string {
  return count === 1 ? '1 job' : `${count} jobs`
}
