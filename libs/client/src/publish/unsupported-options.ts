import { withoutIndex } from '../requests/compat/needs-upgrade.js'
import { SluiceError } from '../sluice-error.js'
import { warnOnce } from '../unknown-options.js'
import { JOB_OPTIONS, type JobOption } from './job-options.js'
import type { EncodedMessage } from './outgoing-message.js'
import { rejectsTombstone, withEmptyValues } from './tombstone.js'

/** Returns the job option that a cluster has rejected because of its version or its feature level. */
export function unsupportedOption(error: unknown): JobOption | undefined {
  if (!(error instanceof SluiceError)) return undefined
  if (error.code !== 'UNSUPPORTED_VERSION' && !withoutIndex(error.message).startsWith('unknown field'))
    return undefined
  const rejected = withoutIndex(String(error.response['field']))
  return JOB_OPTIONS.find(({ field }) => field === rejected)
}

/** Returns true if a cluster has rejected `dedupUntil: 'removed'` because of its version or its feature level. */
export function rejectsKeptKey(error: unknown): boolean {
  if (!(error instanceof SluiceError) || withoutIndex(String(error.response['field'])) !== 'dedup_until')
    return false
  // Older clusters report an invalid value, and newer ones a missing feature. Both quote the value.
  return error.message.includes('"removed"')
}

/** Converts the error of a cluster that does not know a job option or `dedupUntil: 'removed'` to UNSUPPORTED_VERSION. */
export function asUnsupportedVersion(error: unknown): unknown {
  const option = unsupportedOption(error)
  if (option === undefined && !rejectsKeptKey(error)) return error
  const subject = option === undefined ? "dedupUntil: 'removed'" : `a job's own ${option.name}`
  const { code, outcome, response } = error as SluiceError
  if (code === 'UNSUPPORTED_VERSION') return error
  return new SluiceError(
    'UNSUPPORTED_VERSION',
    `The cluster does not support ${subject}. Upgrade it, and raise its feature level.`,
    { retriable: false, outcome, response, cause: error },
  )
}

/** If a rejected request may be resent without a field, warns and returns that field. */
export function giveUpOption(error: unknown): string | undefined {
  const option = unsupportedOption(error)
  if (option?.isTolerated !== true) return undefined
  warnOnce(
    `The option "${option.name}" has no effect below feature level 10.`,
    () => 'Upgrade the cluster, and raise its feature level.',
    { code: 'SLUICE_OPTION_IGNORED' },
  )
  return option.field
}

/** Returns the messages in a form that the cluster which rejected them supports, if they have one. */
export function fallbackFor<Message extends EncodedMessage>(
  error: unknown,
  batch: readonly Message[],
): readonly Message[] | undefined {
  if (rejectsTombstone(error)) return withEmptyValues(batch)
  const field = giveUpOption(error)
  if (field === undefined) return undefined
  const fallback = batch.map((message) => ({
    ...message,
    fields: without(field, message.fields),
    fallbackFields: message.fallbackFields && without(field, message.fallbackFields),
  }))
  return fallback.some(({ fields }, i) => fields !== batch[i]!.fields) ? fallback : undefined
}

function without(field: string, fields: string): string {
  const json = JSON.stringify({ ...(JSON.parse(`{${fields.slice(1)}}`) as object), [field]: undefined })
  return json === '{}' ? '' : `,${json.slice(1, -1)}`
}
