import { SluiceError } from '../sluice-error.js'

/**
 * The encoded form of a typed topic's `null`. It is stored as a null value, or as an empty value if the cluster is too
 * old for that.
 */
export const TOMBSTONE = Symbol('tombstone')

/** Returns whether the cluster rejected a request because its version or feature level cannot store a null value in it. */
export function rejectsTombstone(error: unknown): boolean {
  return (
    error instanceof SluiceError && /^(?:messages\[\d+\]\.)?tombstone$/.test(String(error.response['field']))
  )
}

/**
 * Replaces typed topics' tombstones with empty values, or returns `undefined` if the batch has none. If some of them are
 * delayed, only those are replaced, because they need a higher feature level.
 */
export function withEmptyValues<
  Message extends { readonly fields: string; readonly fallbackFields?: string | undefined },
>(batch: readonly Message[]): readonly Message[] | undefined {
  const tombstones = batch.filter(({ fallbackFields }) => fallbackFields !== undefined)
  if (tombstones.length === 0) return undefined
  const delayed = tombstones.filter(({ fields }) => hasDelay(fields))
  const replaced = new Set(delayed.length > 0 ? delayed : tombstones)
  return batch.map((message) =>
    replaced.has(message)
      ? { ...message, fields: message.fallbackFields!, fallbackFields: undefined }
      : message,
  )
}

function hasDelay(fields: string): boolean {
  const parsed = JSON.parse(`{${fields.slice(1)}}`) as object
  return 'delay_ms' in parsed || 'deliver_at' in parsed
}
