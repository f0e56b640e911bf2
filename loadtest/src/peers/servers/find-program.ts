import { accessSync, constants } from 'node:fs'
import path from 'node:path'

/**
 * Returns the path of a program in the first folder that contains it.
 *
 * @throws Error that names the package to install
 */
export function findProgram(name: string, folders: readonly string[], debianPackage = name): string {
  const found = folders.map((folder) => path.join(folder, name)).find(isExecutable)
  if (found !== undefined) return found
  throw new Error(
    `${name} is not installed. Install Debian's package ${debianPackage}, or put the program on PATH.`,
  )
}

/** @param variable the value of `PATH` */
export function foldersOf(variable = ''): string[] {
  return variable.split(path.delimiter).filter((folder) => path.isAbsolute(folder))
}

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK)
    return true
  } catch {
    return false
  }
}
