import { cpSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Closers } from '@sluice/foundation'
import { CLI } from './cli-program.js'
import { installBullmqPackages } from './drivers/packages.js'
import { NodeProcess } from './node-process.js'

const backendModuleOf = (url: string): string => `
  import { setDefaultBackendFactory } from 'bullmq'
  import { Sluice } from 'sluice'
  import { sluiceBackend } from 'sluice/bullmq'

  setDefaultBackendFactory(sluiceBackend(new Sluice('${url}')))`

/** A project whose programs are written for Redis. A preloaded module moves them to Sluice, and no Redis client is installed. */
export class BullmqProject {
  readonly folder = mkdtempSync(path.join(tmpdir(), 'sluice-bullmq-'))
  readonly #closers: Closers

  private constructor(closers: Closers) {
    this.#closers = closers
    closers.add('project', () => rmSync(this.folder, { recursive: true, force: true }))
  }

  /** Needs the bundle that Jest builds. */
  static async create(
    url: string,
    files: Readonly<Record<string, string>>,
    closers: Closers,
  ): Promise<BullmqProject> {
    const project = new BullmqProject(closers)
    const modules = path.join(project.folder, 'node_modules')
    // Through a link, Sluice would import the repository's BullMQ instead of the project's.
    cpSync(path.resolve(CLI, '../../../../libs'), path.join(modules, 'sluice/dist/libs'), { recursive: true })
    cpSync(new URL('../../../package.json', import.meta.url), path.join(modules, 'sluice/package.json'))
    const packages = await installBullmqPackages()
    for (const name of readdirSync(packages)) symlinkSync(path.join(packages, name), path.join(modules, name))
    const all = { 'package.json': '{ "type": "module" }', 'backend.js': backendModuleOf(url), ...files }
    for (const [file, text] of Object.entries(all)) writeFileSync(path.join(project.folder, file), text)
    return project
  }

  /** Starts a program. Its `REDIS_SOCKET` names a socket that does not exist. */
  start(file: string, env: NodeJS.ProcessEnv = {}): NodeProcess {
    const backend = pathToFileURL(path.join(this.folder, 'backend.js')).href
    const program = new NodeProcess(['--import', backend, path.join(this.folder, file)], {
      REDIS_SOCKET: path.join(this.folder, 'redis.sock'),
      ...env,
    })
    this.#closers.add(file, () => program.stop('SIGKILL'))
    return program
  }
}
