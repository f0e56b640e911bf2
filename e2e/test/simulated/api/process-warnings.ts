import { runInThisContext } from 'node:vm'
import { jest } from '@jest/globals'
import { onCleanup } from '../fixture.js'

/** Records the process warnings of the current test. The returned function takes them, each as its code and its text. */
export function recordWarnings(): () => readonly string[] {
  const warnings: string[] = []
  // The built library runs outside Jest's sandbox, whose `process` is a copy.
  const spy = jest
    .spyOn(runInThisContext('process') as NodeJS.Process, 'emitWarning')
    .mockImplementation((message, options) => {
      warnings.push(`${(options as { readonly code?: string }).code}: ${String(message)}`)
    })
  onCleanup(() => spy.mockRestore())
  return () => warnings.splice(0)
}
