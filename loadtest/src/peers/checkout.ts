import { existsSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

export const THIS_CHECKOUT = fileURLToPath(new URL('../../../', import.meta.url))

/** Returns the URL from which to import a workspace of a checkout. @throws Error if it is not built */
export function workspaceUrl(checkout: string, workspace: string): string {
  const file = path.resolve(checkout, workspace, 'dist/index.js')
  if (!existsSync(file)) throw new Error(`${file} does not exist. Run npm run build in ${checkout}.`)
  return pathToFileURL(file).href
}
