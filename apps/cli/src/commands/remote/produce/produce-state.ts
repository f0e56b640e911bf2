import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Line } from './text-lines.js'

/** Messages whose call was sent, and whose answer may be lost. */
export interface SendingState {
  /** The cluster knows the messages again by this producer and their numbers. */
  readonly producerId: number
  /** Number of the partition to which those without a key went. */
  readonly partition: number
  readonly count: number
  /** As that of the stored messages, with these behind them. */
  readonly digest: string
  /** Milliseconds since 1970. */
  readonly at: number
}

/** How far the messages of an input are stored. */
export interface ProduceState {
  /** So many messages from the start of the input are stored for certain. */
  readonly storedCount: number
  /** SHA-256 of their lines. */
  readonly digest: string
  /** The messages behind them, when nobody knows what became of them. */
  readonly sending?: SendingState
}

/** The lines from the start of an input, by which it is known again. What the command line says about them is a part of it. */
export class InputDigest {
  readonly #hash

  constructor(format: unknown) {
    this.#hash = createHash('sha256').update(`${JSON.stringify(format)}\n`)
  }

  add(lines: readonly Line[]): void {
    this.#hash.update(textOf(lines))
  }

  /** Of everything so far. */
  value(): string {
    return this.#hash.copy().digest('hex')
  }

  /** As it will be when these are added. */
  valueWith(lines: readonly Line[]): string {
    return this.#hash.copy().update(textOf(lines)).digest('hex')
  }
}

function textOf(lines: readonly Line[]): string {
  let text = ''
  for (const line of lines) text += `${line.text}\n`
  return text
}

/** The state of one input for one topic of one cluster, in a small file. */
export class ProduceStateFile {
  readonly #path: string

  /** @param directory is made when it is needed @param identity what makes the input another one */
  constructor(directory: string, identity: readonly string[]) {
    const name = createHash('sha256').update(JSON.stringify(identity)).digest('hex').slice(0, 32)
    this.#path = join(directory, `${name}.json`)
  }

  /** @throws Error when the file is not one of ours */
  read(): ProduceState | undefined {
    let text: string
    try {
      text = readFileSync(this.#path, 'utf8')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
      throw error
    }
    const state = parseState(text)
    if (state === undefined)
      throw new Error(`${this.#path} is damaged: without it there is nothing to resume`)
    return state
  }

  /** A process that is killed leaves either the old state or the new one. */
  write(state: ProduceState): void {
    mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 })
    const draft = `${this.#path}.${process.pid}.draft`
    writeFileSync(draft, JSON.stringify(state), { mode: 0o600 })
    renameSync(draft, this.#path)
  }

  remove(): void {
    rmSync(this.#path, { force: true })
  }
}

/** `$XDG_STATE_HOME`, or what stands for it. */
export function stateDirectory(env: NodeJS.ProcessEnv, home: string): string {
  const base = env['XDG_STATE_HOME'] ?? ''
  return join(base.startsWith('/') ? base : join(home, '.local', 'state'), 'sluice', 'produce')
}

function parseState(text: string): ProduceState | undefined {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    return undefined
  }
  const { storedCount, digest, sending } = (value ?? {}) as Partial<Record<keyof ProduceState, unknown>>
  if (!isCount(storedCount) || typeof digest !== 'string') return undefined
  if (sending === undefined) return { storedCount, digest }
  const {
    producerId,
    partition,
    count,
    at,
    digest: digestBehind,
  } = (sending ?? {}) as Partial<Record<keyof SendingState, unknown>>
  if (!isCount(producerId) || !isCount(partition) || !isCount(count) || !isCount(at)) return undefined
  if (typeof digestBehind !== 'string') return undefined
  return { storedCount, digest, sending: { producerId, partition, count, at, digest: digestBehind } }
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
