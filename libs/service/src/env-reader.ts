import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { messageOf } from '@sluice/foundation'

export class ConfigError extends Error {
  override readonly name = 'ConfigError'
  readonly mistakes: readonly string[]

  constructor(mistakes: readonly string[]) {
    super(`the configuration is not valid:\n${mistakes.map((mistake) => `  - ${mistake}`).join('\n')}`)
    this.mistakes = mistakes
  }
}

export interface HostPort {
  readonly host: string
  readonly port: number
}

/**
 * Reads settings from the environment, and collects the errors to report them together. An empty variable counts as
 * unset.
 */
export class EnvReader {
  readonly #env: NodeJS.ProcessEnv
  readonly #mistakes: string[] = []

  constructor(env: NodeJS.ProcessEnv) {
    this.#env = env
  }

  /** The setting is required unless it has a fallback. */
  string(name: string, options: { readonly fallback?: string } = {}): string {
    const text = this.#text(name)
    if (text !== undefined) return text
    if (options.fallback !== undefined) return options.fallback
    return this.#mistake(`${name} is not set`, '')
  }

  /**
   * Reads a path and makes it absolute. The setting is required unless it has a fallback. A leading `~` or `$HOME`
   * expands to the user's home directory, unless the literal path exists: earlier versions created a directory called
   * `~`.
   */
  path(name: string, options: { readonly fallback?: string } = {}): string {
    const text = this.string(name, options)
    const written = resolve(text)
    const inHome = /^(?:~|\$HOME|\$\{HOME\})(?:\/(.*))?$/.exec(text)
    return inHome === null || existsSync(written) ? written : join(homedir(), inHome[1] ?? '')
  }

  integer(
    name: string,
    options: { readonly min: number; readonly max: number; readonly fallback?: number },
  ): number {
    const { min, max, fallback } = options
    const text = this.#text(name)
    if (text === undefined && fallback !== undefined) return fallback
    if (text === undefined) return this.#mistake(`${name} is not set`, min)
    // Some keyboards type full-width digits.
    const digits = text.normalize('NFKC')
    const value = /^-?[0-9]+$/.test(digits) ? Number(digits) : Number.NaN
    if (!Number.isSafeInteger(value) || value < min || value > max)
      return this.#mistake(`${name} must be an integer from ${min} to ${max}, not "${text}"`, min)
    return value
  }

  choice<const T extends string>(name: string, choices: readonly T[], fallback: T): T {
    const text = this.#text(name)
    if (text === undefined) return fallback
    const found = findChoice(text, choices)
    return found ?? this.#mistake(`${name} must be one of ${choices.join(', ')}, not "${text}"`, fallback)
  }

  /**
   * Reads a setting with `parse`, whose exception becomes a configuration error. It is required unless it has a
   * fallback.
   */
  parse<T>(name: string, parse: (text: string) => T, fallback?: T): T {
    const text = this.#text(name)
    if (text === undefined) return fallback ?? this.#mistake(`${name} is not set`, undefined as T)
    try {
      return parse(text)
    } catch (error) {
      return this.#mistake(`${name}: ${messageOf(error)}`, fallback as T)
    }
  }

  /** Reads a comma-separated list, and parses each entry. Returns an empty list if the variable is not set. */
  list<T>(name: string, parse: (entry: string) => T): readonly T[] {
    return this.parse(name, (text) => splitList(text).map(parse), [])
  }

  /** Reads a comma-separated list of addresses, such as `127.0.0.1:7001,127.0.0.1:7002`. */
  addresses(name: string, fallback?: readonly HostPort[]): readonly HostPort[] {
    return this.parse(name, (text) => splitList(text).map(toHostPort), fallback)
  }

  reject(mistake: string): void {
    this.#mistakes.push(mistake)
  }

  /** @throws ConfigError with all recorded errors */
  finish(): void {
    if (this.#mistakes.length > 0) throw new ConfigError(this.#mistakes)
  }

  #text(name: string): string | undefined {
    const text = this.#env[name]?.trim()
    return text === '' || isServiceLink(name, text) ? undefined : text
  }

  #mistake<T>(mistake: string, standIn: T): T {
    this.#mistakes.push(mistake)
    return standIn
  }
}

/**
 * Recognises a variable that Kubernetes defines in every pod of a namespace. A Service named `sluice` causes
 * `SLUICE_PORT=tcp://…`, which is not meant as a setting.
 */
export function isServiceLink(name: string, text: string | undefined): boolean {
  return name.endsWith('_PORT') && text?.startsWith('tcp://') === true
}

/** Finds the choice that matches a string, ignoring case and the full-width letters that some keyboards type. */
export function findChoice<T extends string>(text: string, choices: readonly T[]): T | undefined {
  const written = text.normalize('NFKC').trim().toLowerCase()
  return choices.find((choice) => choice.toLowerCase() === written)
}

export function splitList(text: string): readonly string[] {
  return text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '')
}

function toHostPort(text: string): HostPort {
  const match = /^(.+):([0-9]{1,5})$/.exec(text)
  const port = Number(match?.[2])
  if (match === null || port < 1 || port > 65_535) throw new Error(`"${text}" is not host:port`)
  return { host: match[1]!, port }
}
