import { dirname } from 'node:path'
import { canEnter, type ServerUser } from './server-user.js'

/** How a server process finds its data: its working directory, and the `-D` argument. */
export interface DataPlace {
  readonly cwd: string
  readonly argument: string
}

/**
 * A directory above that is closed to the user does not matter on Linux: the process is born inside the
 * data directory, and `/proc/self/cwd` leads there without a walk from the root.
 */
export function dataPlace(directory: string, user: ServerUser | undefined): DataPlace {
  const direct = process.platform !== 'linux' || user === undefined || canEnter(user, dirname(directory))
  return direct ? { cwd: '/', argument: directory } : { cwd: directory, argument: '/proc/self/cwd' }
}
