import { constants } from 'node:fs'
import { basename, dirname } from 'node:path'
import type { Random } from '@sluice/foundation'
import { Directory, type Inode } from './directory.js'
import { SparseFile } from './sparse-file.js'
import { systemError } from './system-error.js'

/** The names on one disk, with Linux's errors. Paths are absolute and normalized. There are no symbolic links. */
export class FileTree {
  readonly #mountPoint: string
  #root = new Directory()

  constructor(mountPoint: string) {
    this.#mountPoint = mountPoint
  }

  inodeAt(path: string): Inode {
    const inode = this.#find(path)
    if (inode === undefined) throw systemError('ENOENT', path)
    return inode
  }

  directoryAt(path: string): Directory {
    const inode = this.inodeAt(path)
    if (inode instanceof SparseFile) throw systemError('ENOTDIR', path)
    return inode
  }

  has(path: string): boolean {
    if (path === this.#mountPoint) return true
    if (!this.has(dirname(path))) return false
    const parent = this.inodeAt(dirname(path))
    return parent instanceof Directory && parent.entries.has(basename(path))
  }

  open(path: string, flags: number): Inode {
    if (flags & constants.O_CREAT && (flags & constants.O_EXCL || !this.has(path)))
      this.#add(path, new SparseFile())
    const inode = this.inodeAt(path)
    if (inode instanceof Directory) {
      if (flags & (constants.O_WRONLY | constants.O_RDWR)) throw systemError('EISDIR', path)
    } else if (flags & constants.O_TRUNC) inode.empty()
    return inode
  }

  makeDirectory(path: string): void {
    this.#add(path, new Directory())
  }

  /** Also creates missing parents. Returns the first directory that it created. */
  makeDirectories(path: string): string | undefined {
    if (this.has(path) && this.inodeAt(path) instanceof Directory) return undefined
    const first = this.has(dirname(path)) ? path : this.makeDirectories(dirname(path))
    this.makeDirectory(path)
    return first
  }

  link(from: string, to: string): void {
    const inode = this.inodeAt(from)
    if (this.#find(to) === undefined && inode instanceof Directory) throw systemError('EPERM', from)
    this.#add(to, inode)
  }

  /** Only a rename within one directory is atomic in a power loss. */
  rename(from: string, to: string): void {
    const source = this.#parentOf(from)
    const target = this.#parentOf(to)
    const inode = this.inodeAt(from)
    const replaced = this.#find(to)
    if (inode === replaced) return
    if (to.startsWith(`${from}/`)) throw systemError('EINVAL', to)
    if (from.startsWith(`${to}/`)) throw systemError('ENOTEMPTY', to)
    if (replaced instanceof SparseFile && inode instanceof Directory) throw systemError('ENOTDIR', to)
    if (replaced instanceof Directory && inode instanceof SparseFile) throw systemError('EISDIR', to)
    if (replaced instanceof Directory && replaced.entries.size > 0) throw systemError('ENOTEMPTY', to)
    if (source === target) {
      source.change([basename(from), undefined], [basename(to), inode])
    } else {
      source.change([basename(from), undefined])
      target.change([basename(to), inode])
    }
  }

  unlink(path: string): void {
    if (this.inodeAt(path) instanceof Directory) throw systemError('EISDIR', path)
    this.remove(path)
  }

  /** Removes a file, or a directory with everything in it. */
  remove(path: string): void {
    this.inodeAt(path)
    this.#parentOf(path).change([basename(path), undefined])
  }

  /** Durably removes whatever is at `path`. The mount point is emptied instead. */
  wipe(path: string): void {
    if (path === this.#mountPoint) this.#root = new Directory()
    else if (this.has(path)) {
      this.remove(path)
      this.#parentOf(path).beginSync()(true)
    }
  }

  losePower(random: Random): void {
    this.#root = this.#root.afterPowerLoss(random)
  }

  /** Returns a copy of what a power loss would leave. */
  snapshot(random: Random): Directory {
    return this.#root.afterPowerLoss(random)
  }

  /** Durably replaces the whole tree, or one entry of the mount point, with its content in a snapshot. */
  restore(snapshot: Directory, random: Random, name?: string): void {
    const copy = snapshot.afterPowerLoss(random)
    if (name === undefined) this.#root = copy
    else {
      this.#root.change([name, copy.entries.get(name)])
      this.#root.beginSync()(true)
    }
  }

  inodes(): Set<Inode> {
    const inodes = new Set<Inode>([this.#root])
    for (const inode of inodes)
      if (inode instanceof Directory) inode.entries.forEach((entry) => inodes.add(entry))
    return inodes
  }

  #add(path: string, inode: Inode): void {
    if (this.#find(path) !== undefined) throw systemError('EEXIST', path)
    this.#parentOf(path).change([basename(path), inode])
  }

  #find(path: string): Inode | undefined {
    return path === this.#mountPoint ? this.#root : this.#parentOf(path).entries.get(basename(path))
  }

  #parentOf(path: string): Directory {
    if (path === this.#mountPoint) throw systemError('EBUSY', path)
    if (!path.startsWith(`${this.#mountPoint}/`)) throw systemError('EXDEV', path)
    return this.directoryAt(dirname(path))
  }
}
