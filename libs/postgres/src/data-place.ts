import { dirname } from 'node:path'
import { canEnter, type ServerUser } from './server-user.js'

/** The working directory and `-D` argument with which a PostgreSQL process finds its data directory. */
export interface DataPlace {
  readonly cwd: string
  readonly argument: string
}

/**
 * Returns the working directory and `-D` argument with which to start PostgreSQL on a data directory. On Linux, they
 * work even if PostgreSQL's OS user cannot traverse a parent directory: the process starts inside the data directory,
 * and `/proc/self/cwd` refers to it without a path lookup from the root.
 */
export function dataPlace(directory: string, user: ServerUser | undefined): DataPlace {
  const direct = process.platform !== 'linux' || user === undefined || canEnter(user, dirname(directory))
  return direct ? { cwd: '/', argument: directory } : { cwd: directory, argument: '/proc/self/cwd' }
}
