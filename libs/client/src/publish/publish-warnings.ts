import type { Reply } from '../requests/request.js'
import { warnOnce } from '../warn-once.js'

/** Emits each warning of a produce response as a process warning, once per process. */
export function emitPublishWarnings(response: Reply): void {
  const warnings = response['warnings'] as readonly { code: string; message: string }[] | undefined
  if (warnings === undefined) return
  for (const { code, message } of warnings)
    warnOnce(message, () => 'This warning is not repeated.', { code: `SLUICE_${code}` })
}
