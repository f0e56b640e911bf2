import { messageOf } from '@sluice/foundation'

/** What the codes of the operating system mean for a file or directory. */
const MEANINGS: Readonly<Record<string, (path: string) => string>> = {
  EACCES: (path) => `this user has no access to ${path}`,
  EPERM: (path) => `this user may not change ${path}`,
  EROFS: (path) => `${path} is on a file system that cannot be written`,
  ENOSPC: (path) => `there is no space left for ${path}`,
  EDQUOT: (path) => `the disk quota of this user is used up, at ${path}`,
  EEXIST: (path) => `${path} is there already, and is no directory`,
  ENOTDIR: (path) => `a part of the path ${path} is a file, and no directory`,
  EISDIR: (path) => `${path} is a directory, and a file is needed there`,
  ENOENT: (path) => `${path} does not exist`,
}

/** A failure in a sentence: that of the operating system about a file names what is wrong and where, and keeps its code. */
export function failureSentence(error: unknown): string {
  const { code, path } = (error ?? {}) as Readonly<Record<'code' | 'path', unknown>>
  const meaning = typeof code === 'string' ? MEANINGS[code] : undefined
  return meaning === undefined || typeof path !== 'string' || path === ''
    ? messageOf(error)
    : `${meaning(path)} (${String(code)})`
}
