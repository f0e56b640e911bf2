import { EXPIRY_KINDS, type ExpiryKind, type ExpirySettings } from '../entities/client-expiry.js'
import { positive, record } from './command-fields.js'

export function ephemeralField(fields: Record<string, unknown>): { readonly isEphemeral?: true } {
  return fields['isEphemeral'] === true ? { isEphemeral: true } : {}
}

export function parseExpirySettings(value: unknown, field: string): ExpirySettings {
  const fields = record(value, field)
  const settings: Partial<Record<ExpiryKind, number | null>> = {}
  for (const kind of EXPIRY_KINDS)
    if (fields[kind] !== undefined)
      settings[kind] = fields[kind] === null ? null : positive(fields[kind], field)
  return settings
}
