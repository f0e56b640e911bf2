import fs, { existsSync, fstatSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { register, syncBuiltinESMExports } from 'node:module'
import net from 'node:net'
import path from 'node:path'
import { delay } from '@sluice/foundation'
import { followClockFile } from './broker-clock.js'
import { mutatedSources } from './mutant.js'
import { mutantById } from './mutants.js'
import { delaySync } from './sync-delay.js'
import { type Descriptor, SyncJournal } from './sync-journal.js'

/**
 * Loaded with `--import` into every process of a cluster under test. It routes connections to brokers through the link
 * proxy. In a broker it also waits while the gate file exists, records writes that are not fsynced, delays fsyncs,
 * shifts the clocks, and injects the mutant.
 */
const GATE_POLL_MS = 20

const processName =
  process.argv
    .find((word) => /^--name=(broker|read-manager|write-manager)-\d+$/.test(word))
    ?.slice('--name='.length) ?? ''
if (processName.startsWith('broker-')) await prepare(processName)
else if (processName !== '') redirectLinks(processName)

async function prepare(name: string): Promise<void> {
  const directory = process.env['CHAOS_DIRECTORY'] ?? ''
  while (existsSync(path.join(directory, `${name}.gate`))) await delay(GATE_POLL_MS)
  writeFileSync(path.join(directory, `${name}.port`), process.env['BROKER_PORT'] ?? '')
  await journalSyncs(path.join(directory, `${name}.journal`), path.join(directory, `${name}.sync`))
  followClockFile(path.join(directory, `${name}.clock`))
  redirectLinks(process.env['BROKER_ID'] ?? '')
  const mutant = process.env['CHAOS_MUTANT'] ?? ''
  if (mutant !== '')
    register('./loader-hooks.js', {
      parentURL: import.meta.url,
      data: mutatedSources(mutantById(mutant)),
    })
}

/** Records positional writes and fsyncs of file handles. Only the broker's write-ahead log makes such writes. */
async function journalSyncs(file: string, delayFile: string): Promise<void> {
  const journal = new SyncJournal(file)
  const probe = await open(process.execPath)
  const prototype = Object.getPrototypeOf(probe) as {
    write: (...parameters: unknown[]) => Promise<unknown>
    datasync: () => Promise<void>
  }
  await probe.close()
  const { write, datasync } = prototype
  prototype.write = async function (this: typeof probe, ...parameters) {
    const [, , length, position] = parameters
    if (typeof length !== 'number' || typeof position !== 'number') return write.apply(this, parameters)
    journal.written(this, position, position + length)
    const done = journal.isWrittenThrough(this) ? journal.syncing(this) : undefined
    const result = await write.apply(this, parameters)
    if (done !== undefined) await delaySync(delayFile)
    done?.()
    return result
  }
  prototype.datasync = async function (this: typeof probe) {
    const done = journal.syncing(this)
    await datasync.apply(this)
    await delaySync(delayFile)
    done()
  }
  journalCallbackWrites(journal, delayFile)
}

/** The log writes its batches with `fs.write`. Earlier releases use a file handle. */
function journalCallbackWrites(journal: SyncJournal, delayFile: string): void {
  const descriptors = new Map<string, Descriptor>()
  const apply = (write: typeof fs.write, self: unknown, parameters: unknown[]): unknown => {
    const [fd, , , length, position] = parameters
    if (typeof fd === 'number' && typeof length === 'number' && typeof position === 'number') {
      const key = `${fd} ${fstatSync(fd).ino}`
      const descriptor = descriptors.get(key) ?? { fd }
      descriptors.set(key, descriptor)
      journal.written(descriptor, position, position + length)
      const done = journal.isWrittenThrough(descriptor) ? journal.syncing(descriptor) : undefined
      const callback = parameters.pop() as (...results: unknown[]) => void
      parameters.push(async (error: unknown, ...results: unknown[]) => {
        if (error === null && done !== undefined) {
          await delaySync(delayFile)
          done()
        }
        callback(error, ...results)
      })
    }
    return Reflect.apply(write, self, parameters)
  }
  fs.write = new Proxy(fs.write, { apply })
  syncBuiltinESMExports()
}

function redirectLinks(self: string): void {
  const proxied = new Map<string, number>()
  for (const entry of (process.env['CHAOS_LINKS'] ?? '').split(',')) {
    const [link, port] = entry.split('=')
    if (link !== undefined && port !== undefined) proxied.set(link, Number(port))
  }
  const directory = process.env['CHAOS_DIRECTORY'] ?? ''
  const insteadOf = (port: number): number | undefined => {
    const broker = brokerAt(directory, port)
    return broker === undefined ? undefined : proxied.get(`${self}>${broker}`)
  }
  const prototype = net.Socket.prototype as { connect: (...parameters: unknown[]) => net.Socket }
  const { connect } = prototype
  prototype.connect = function (this: net.Socket, ...parameters) {
    // `net.connect` passes a single array that starts with the options and carries an internal marker.
    const [first] = parameters
    const options = (Array.isArray(first) ? (first as unknown[])[0] : first) as { port?: unknown } | undefined
    const instead = insteadOf(Number(options?.port))
    if (options === undefined || instead === undefined) return connect.apply(this, parameters)
    if (Array.isArray(first)) first[0] = { ...options, port: instead }
    else parameters[0] = { ...options, port: instead }
    return connect.apply(this, parameters)
  }
}

function brokerAt(directory: string, port: number): string | undefined {
  for (const file of readdirSync(directory)) {
    const id = /^broker-(\d+)\.port$/.exec(file)?.[1]
    if (id !== undefined && Number(readFileSync(path.join(directory, file), 'utf8')) === port) return id
  }
  return undefined
}
