import { lstatSync, statSync } from 'node:fs'
import { messageOf, readEnvFile, type SettingNames } from '@sluice/foundation'
import { checkSettingNames, COMMON_NAME, SETTING_PREFIX, settingNames } from '@sluice/service'

/** The placeholders of dotenvx, sops and 1Password, and a variable. Taken literally, one would be a key that others know. */
const UNRESOLVED = /^(?:encrypted:|ENC\[|op:\/\/)|\$\{\w/

export interface EnvFileReport {
  /** Warnings about lines that have no effect on Sluice. */
  readonly notices: readonly string[]
  readonly failure?: string
  /** A failure only for a command that starts a service, which could lack its access control without the file. */
  readonly failureToStart?: string
}

/**
 * Checks the names in the environment, and adds the settings in a file such as `.env`. Variables that are already set
 * keep their values.
 *
 * @param isShared whether the file also belongs to another application; only names that start with `SLUICE_` are then
 * read
 */
export function loadEnvFile(path: string, env: NodeJS.ProcessEnv, isShared = false): EnvFileReport {
  try {
    checkSettingNames(env)
    const stats = statSync(path, { throwIfNoEntry: false })
    if (stats === undefined)
      return lstatSync(path, { throwIfNoEntry: false }) === undefined
        ? { notices: [] }
        : {
            notices: [],
            failureToStart: `${path} is a link to a missing file. Restore it, or remove the link.`,
          }
    // It may be a Python virtual environment, or a directory that a container engine created for a missing bind mount.
    if (stats.isDirectory()) return { notices: [`${path} is a directory, so no settings were read from it`] }
    return addSettings(path, env, isShared)
  } catch (error) {
    return { notices: [], failure: messageOf(error) }
  }
}

function addSettings(path: string, env: NodeJS.ProcessEnv, isShared: boolean): EnvFileReport {
  const all = settingNames()
  const isRead = (name: string): boolean => !isShared || name.startsWith('SLUICE_')
  const isUnread = (name: string): boolean =>
    !isRead(name) && all.known.has(name) && SETTING_PREFIX.test(name) && !COMMON_NAME.test(name)
  const names = {
    known: new Set([...all.known].filter(isRead)),
    renamed: new Map([...(all.renamed ?? [])].filter(([name]) => isRead(name))),
    alwaysOn: new Set([...(all.alwaysOn ?? [])].filter(isRead)),
  }
  const { variables, ignoredLines, opaqueLine, isBinary } = readEnvFile(
    path,
    names,
    (name) => isRead(name) || isUnread(name),
  )
  for (const [name, value] of variables)
    if (names.known.has(name) && env[name] === undefined && UNRESOLVED.test(value))
      throw new Error(
        `${path}: the value of ${name} is encrypted or refers to another value, which Sluice does not resolve. Write the value itself, or set it in the environment.`,
      )
  const notices = isShared
    ? []
    : ignoredLines.map((line) => `${path}, line ${line} is ignored: write a setting as NAME=value`)
  for (const [name, value] of variables) {
    if (isUnread(name))
      notices.push(`${path}: ${name} is not read from a project's file; set it in the environment`)
    else env[name] ??= value
    const mistake = unknownSetting(name, all)
    if (mistake !== undefined) notices.push(`${path}: ${mistake}`)
  }
  if (isBinary) return { notices, failureToStart: `${path} is not text. Decrypt it, or save it as UTF-8.` }
  if (opaqueLine === undefined) return { notices }
  const failureToStart = `${path}, line ${opaqueLine} is not NAME=value or a comment, so it may hide a setting. Correct the line, decrypt the file, or start Sluice in another folder.`
  return { notices, failureToStart }
}

/** Describes a name that looks like a setting, but is none. */
export function unknownSetting(name: string, names: SettingNames): string | undefined {
  if (!SETTING_PREFIX.test(name) || names.known.has(name)) return undefined
  return `${name} is not a Sluice setting`
}
