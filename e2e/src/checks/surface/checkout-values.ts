import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { documentedValuesOf } from './documented-values.js'
import { collectValues, type NamedValues, type Values } from './values.js'

const PROGRAM = fileURLToPath(
  new URL('../../../dist/checks/surface/print-enforced-values.js', import.meta.url),
)

/** Returns the defaults, ranges and choices that a built checkout documents or enforces. */
export function valuesOf(root: string): Values {
  // The caller's settings must not become defaults.
  const enforced = execFileSync(process.execPath, [PROGRAM, root], { encoding: 'utf8', env: {} })
  return collectValues([...documentedValuesOf(root), ...(JSON.parse(enforced) as NamedValues[])])
}
