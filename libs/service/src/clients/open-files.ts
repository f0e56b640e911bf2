import { openSync, readSync } from 'node:fs'

/** Stays open, because the limit matters most when no further file can be opened. */
let limitsFile: number | undefined
let fixedMax: number | undefined
const text = Buffer.alloc(4096)

/** Returns this process's limit of open files. On Linux, it can change while the process runs. */
export function openFilesMax(): number {
  if (fixedMax !== undefined) return fixedMax
  try {
    limitsFile ??= openSync('/proc/self/limits', 'r')
    const limits = text.toString('latin1', 0, readSync(limitsFile, text, 0, text.length, 0))
    return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Infinity)
  } catch {
    // Without `/proc`, only the diagnostic report has the limit.
    const { userLimits } = process.report.getReport() as {
      readonly userLimits?: { readonly open_files?: { readonly soft: number | string } }
    }
    const soft = userLimits?.open_files?.soft
    return (fixedMax = typeof soft === 'number' ? soft : Infinity)
  }
}
