import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { resolve } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { invariant, type Random } from '@sluice/foundation'
import type { OpenFile } from './open-file.js'
import {
  decoded,
  flagsOf,
  openPath,
  PATH_OPERATIONS,
  type ReadOptions,
  type Target,
} from './path-operations.js'
import { type DiskUser, FIRST_SIMULATED_FD, FIRST_SIMULATED_PID, ProcessTable } from './process-table.js'
import { SimulatedDisk } from './simulated-disk.js'
import { systemError } from './system-error.js'

type NodeFunction = (...args: unknown[]) => unknown
/** Handles a call of one of Node's functions. `passOn` calls the function that it replaced. */
type Interceptor = (args: unknown[], passOn: () => unknown) => unknown
type Intercept = (owner: object, name: string, interceptor: Interceptor) => void

/** Serves every path under `/simulated/` from in-memory disks, through Node's own file functions. */
export class SimulatedDisks {
  readonly #random: Random
  readonly #processes: ProcessTable
  #disks: SimulatedDisk[] = []

  constructor(options: { readonly random: Random; readonly current: () => DiskUser }) {
    this.#random = options.random
    this.#processes = new ProcessTable(options.current)
  }

  /** Adds an empty disk. */
  mount(mountPoint: string): SimulatedDisk {
    invariant(isSimulated(mountPoint), `${mountPoint} is not under /simulated/`)
    invariant(this.#diskAt(mountPoint) === undefined, `${mountPoint} is already on a disk`)
    const disk = new SimulatedDisk(resolve(mountPoint), this.#random)
    this.#disks.push(disk)
    return disk
  }

  unmount(disk: SimulatedDisk): void {
    this.#disks = this.#disks.filter((other) => other !== disk)
  }

  /** Replaces Node's functions, and returns the function that restores them. The disks keep their content. */
  install(): () => void {
    const undos: (() => void)[] = []
    const intercept: Intercept = (owner, name, interceptor) => {
      const replaced = Reflect.get(owner, name) as NodeFunction
      // A proxy keeps properties such as `realpath.native`.
      const apply = (_: unknown, self: unknown, args: unknown[]): unknown =>
        interceptor(args, () => replaced.apply(self, args))
      Reflect.set(owner, name, new Proxy(replaced, { apply }))
      undos.unshift(() => Reflect.set(owner, name, replaced))
    }
    // A later interceptor of the same function runs first.
    rejectSimulatedPaths(intercept)
    this.#interceptPaths(intercept)
    this.#interceptDescriptors(intercept)
    this.#interceptProcesses(intercept)
    syncBuiltinESMExports()
    return () => {
      for (const undo of undos.splice(0)) undo()
      syncBuiltinESMExports()
    }
  }

  #interceptPaths(intercept: Intercept): void {
    for (const [name, operation] of Object.entries(PATH_OPERATIONS)) {
      intercept(fs, `${name}Sync`, ([path, ...rest], passOn) =>
        isSimulated(path) ? operation(this.#targetOf(path), ...(rest as never[])) : passOn(),
      )
      // Real paths also take the synchronous function, because the thread pool's timing is not reproducible.
      intercept(fs.promises, name, async ([path, ...rest]) => {
        if (isSimulated(path)) await this.#targetOf(path).disk.wait('cached')
        return (Reflect.get(fs, `${name}Sync`) as NodeFunction)(path, ...rest)
      })
    }
    intercept(fs.promises, 'writeFile', async ([path, content, options], passOn) =>
      isSimulated(path) && Symbol.asyncIterator in Object(content)
        ? fs.promises.writeFile(
            path,
            await buffer(content as AsyncIterable<Uint8Array>),
            options as fs.WriteFileOptions,
          )
        : passOn(),
    )
    intercept(fs, 'createReadStream', ([path, options], passOn) =>
      isSimulated(path)
        ? Readable.from([fs.readFileSync(path, options as fs.ObjectEncodingOptions)])
        : passOn(),
    )
    intercept(fs, 'existsSync', ([path], passOn) =>
      isSimulated(path) ? (this.#diskAt(path)?.tree.has(resolve(path)) ?? false) : passOn(),
    )
  }

  #interceptDescriptors(intercept: Intercept): void {
    intercept(fs.promises, 'open', async ([path, mode], passOn) => {
      if (isSimulated(path)) {
        const target = this.#targetOf(path)
        await target.disk.wait('cached')
        return openPath(target, mode)
      }
      const fd = Number(/^\/proc\/self\/fd\/(\d+)$/.exec(String(path))?.[1] ?? 0)
      if (fd < FIRST_SIMULATED_FD) return passOn()
      await this.#processes.fileOf(fd).options.disk.wait('cached')
      return this.#processes.open({ ...this.#processes.fileOf(fd).options, flags: flagsOf(mode) })
    })
    intercept(fs, 'write', ([fd, ...rest], passOn) => {
      if (Number(fd) < FIRST_SIMULATED_FD) return passOn()
      const done = rest.pop() as (error: unknown, count?: number) => void
      const writing = this.#processes.fileOf(Number(fd)).write(...(rest as Parameters<OpenFile['write']>))
      return void writing.then(({ bytesWritten }) => done(null, bytesWritten), done)
    })
    intercept(fs, 'writeSync', ([fd, ...rest], passOn) =>
      Number(fd) >= FIRST_SIMULATED_FD
        ? this.#processes.fileOf(Number(fd)).writeSync(...(rest as Parameters<OpenFile['writeSync']>))
        : passOn(),
    )
  }

  /** A directory lock asks whether its owner is still running. */
  #interceptProcesses(intercept: Intercept): void {
    intercept(fs, 'readFileSync', ([path, options], passOn) => {
      const text = this.#processes.readProcFile(String(path))
      return text === undefined ? passOn() : decoded(Buffer.from(text), options as ReadOptions)
    })
    intercept(process, 'kill', ([pid, signal], passOn) => {
      if (Math.abs(Number(pid)) < FIRST_SIMULATED_PID) return passOn()
      invariant(signal === 0, 'signals are not simulated; use the methods of the simulated process')
      if (!this.#processes.isRunning(Number(pid))) throw systemError('ESRCH', String(pid))
      return true
    })
  }

  #targetOf(path: string): Target {
    const disk = this.#diskAt(path)
    if (disk === undefined) throw systemError('ENOENT', path)
    return { disk, path: resolve(path), processes: this.#processes }
  }

  #diskAt(path: string): SimulatedDisk | undefined {
    const directory = `${resolve(path)}/`
    return this.#disks.find(({ mountPoint }) => directory.startsWith(`${mountPoint}/`))
  }
}

/** Keeps a function that is not simulated from taking a simulated path to the real file system. */
function rejectSimulatedPaths(intercept: Intercept): void {
  for (const owner of [fs, fs.promises])
    for (const [name, value] of Object.entries(owner)) {
      if (typeof value !== 'function' || !/^[a-z]/.test(name)) continue
      intercept(owner, name, ([path], passOn) => {
        invariant(!isSimulated(path), `${name} of node:fs is not simulated`)
        return passOn()
      })
    }
}

function isSimulated(path: unknown): path is string {
  return typeof path === 'string' && path.startsWith('/simulated/')
}
