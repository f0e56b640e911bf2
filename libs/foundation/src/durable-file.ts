import { mkdir, open, readFile, rename, rm } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { withFreeDescriptor } from './free-descriptor.js'

/**
 * Replaces a file atomically, so that a crash leaves either the old or the new content. It writes and fsyncs a
 * temporary file, renames it, and fsyncs the directory. Only one writer may run at a time.
 * @param mode the permissions of the new file
 */
export async function writeDurably(
  path: string,
  content: string | Iterable<string>,
  mode = 0o600,
): Promise<void> {
  const draft = join(dirname(path), `.${basename(path)}.draft`)
  // An existing temporary file would keep its permissions, and a symlink in its place would be followed.
  await rm(draft, { force: true })
  const handle = await withFreeDescriptor(() => open(draft, 'wx', mode))
  try {
    // Under Yarn's Plug'n'Play, `writeFile` accepts no iterable. Each call continues where the last one ended.
    for (const part of typeof content === 'string' ? [content] : content) await handle.writeFile(part)
    await handle.sync()
  } finally {
    await handle.close()
  }
  try {
    await rename(draft, path)
  } catch (error) {
    await rm(draft, { force: true })
    throw error
  }
  await syncDirectory(dirname(path))
}

export async function readIfPresent(path: string): Promise<string | undefined> {
  try {
    return await withFreeDescriptor(() => readFile(path, 'utf8'))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

/** Creates a directory and its parents, and fsyncs the parent of each new directory. */
export async function makeDirectoryDurably(directory: string, mode = 0o700): Promise<void> {
  const first = await mkdir(directory, { recursive: true, mode })
  if (first === undefined) return
  for (let made = directory; ; made = dirname(made)) {
    await syncDirectory(dirname(made))
    if (made === first || dirname(made) === made) return
  }
}

/** Fsyncs a directory, which makes the creation, renaming and removal of its entries durable. */
export async function syncDirectory(directory: string): Promise<void> {
  // Windows rejects the fsync of a directory with EPERM. Only remote commands, such as an online backup, run there.
  if (process.platform === 'win32') return
  const handle = await withFreeDescriptor(() => open(directory, 'r'))
  try {
    await handle.sync()
  } finally {
    await handle.close()
  }
}
