import { delay } from './delay.js'

const RETRY_MS = 50
const RETRIES_MAX = 600

/**
 * Runs an operation that opens a file, and retries it for up to 30 seconds while the process or the system has no free file
 * descriptor. Unlike a failed write or fsync, that error has changed nothing on disk, so it need not end the process.
 */
export async function withFreeDescriptor<Result>(open: () => Promise<Result>): Promise<Result> {
  for (let retries = 0; ; retries++) {
    try {
      return await open()
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if ((code !== 'EMFILE' && code !== 'ENFILE') || retries >= RETRIES_MAX) throw error
    }
    await delay(RETRY_MS)
  }
}
