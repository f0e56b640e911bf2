import { rm } from 'node:fs/promises'
import path from 'node:path'
import { readIfPresent, writeDurably } from '@sluice/foundation'
import type { MemberParts } from '../member-parts.js'

const FILE_NAME = 'flushed.json'
const FORMAT = 1
const CONSEQUENCE = 'health may miss a rollback of the database while the broker is stopped'

type Flushed = readonly [groupId: number, index: number]
type Needs = Pick<MemberParts, 'config' | 'logger'>

/** Records at a stop what the database has committed. */
export async function saveFlushed({ config, logger }: Needs, indexes: readonly Flushed[]): Promise<void> {
  const text = `${JSON.stringify({ format: FORMAT, indexes })}\n`
  await writeDurably(path.join(config.dataDirectory, FILE_NAME), text).catch((err: unknown) =>
    logger.warn({ err }, `could not write ${FILE_NAME}; ${CONSEQUENCE}`),
  )
}

/** Reads the file and deletes it, because a repair can lower an index. */
export async function takeFlushed({ config, logger }: Needs): Promise<readonly Flushed[]> {
  const file = path.join(config.dataDirectory, FILE_NAME)
  try {
    const text = await readIfPresent(file)
    if (text === undefined) return []
    await rm(file)
    const { format, indexes } = (JSON.parse(text) ?? {}) as Record<string, unknown>
    if (format === FORMAT && Array.isArray(indexes) && indexes.every(isFlushed)) return indexes
    throw new Error(`expected a list of indexes in format ${FORMAT}`)
  } catch (err) {
    logger.warn({ err }, `could not read ${FILE_NAME}; ${CONSEQUENCE}`)
    return []
  }
}

function isFlushed(value: unknown): value is Flushed {
  return Array.isArray(value) && value.length === 2 && value.every(Number.isSafeInteger)
}
