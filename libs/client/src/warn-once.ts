import type { WarningCode } from './warning-code.js'

/** Keeps warnings that name a user's values from filling memory or the terminal. */
const WARNINGS_MAX = 100

const warned = new Set<string>()

/** Emits a process warning, unless one with the same `key` has been emitted before. */
export function warnOnce(
  problem: string,
  advice: () => string,
  { code, key = problem }: { readonly code: WarningCode; readonly key?: string },
): void {
  if (warned.has(key) || warned.size >= WARNINGS_MAX) return
  warned.add(key)
  process.emitWarning(`${problem} ${advice()}`, { type: 'SluiceWarning', code })
}
