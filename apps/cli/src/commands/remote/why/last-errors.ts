import { open } from 'node:fs/promises'
import { parseLogLine } from '../../../terminal/log-line.js'

const TAIL_BYTES = 64 * 1024
const ERROR_LEVEL = 50
const LINES_MAX = 3

/** Returns the last errors in a process's log file, or none if the file cannot be read. */
export async function lastErrors(path: string): Promise<readonly string[]> {
  return errorsOf(await readTail(path).catch(() => ''))
}

function errorsOf(text: string): readonly string[] {
  return text
    .split('\n')
    .map((line) => parseLogLine(line, { time: Number.NaN, levelOfText: 0 }))
    .filter(({ level, time }) => level >= ERROR_LEVEL && !Number.isNaN(time))
    .slice(-LINES_MAX)
    .map(({ time, message, fields }) => `${new Date(time).toISOString()} ${message} ${fields}`.trimEnd())
}

async function readTail(path: string): Promise<string> {
  const file = await open(path)
  try {
    const { size } = await file.stat()
    const start = Math.max(size - TAIL_BYTES, 0)
    const { buffer, bytesRead } = await file.read(Buffer.alloc(Math.min(size, TAIL_BYTES)), {
      position: start,
    })
    return buffer.toString('utf8', 0, bytesRead)
  } finally {
    await file.close()
  }
}
