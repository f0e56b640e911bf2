import type { Reply } from './request.js'

/** Emits each of a response's warnings as a process warning. */
export function emitWarnings(response: Reply): void {
  const warnings = response['warnings'] as readonly { code: string; message: string }[] | undefined
  for (const { code, message } of warnings ?? [])
    process.emitWarning(message, { type: 'SluiceWarning', code: `SLUICE_${code}` })
}
