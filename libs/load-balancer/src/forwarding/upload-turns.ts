import { processLocal, TurnBudget } from '@sluice/foundation'

const MIB = 1024 * 1024
/** Smaller uploads never wait. */
const FREE_BYTES = 128 * 1024
const STEP_BYTES = MIB
const TURN_BYTES_MAX = 8 * MIB

const turns = processLocal(() => new TurnBudget(TURN_BYTES_MAX))

/**
 * Lets large uploads take turns. One turn of the event loop would otherwise read all that their sockets hold, and delay
 * every small request by as long.
 * @param sizeBytes what has arrived of the upload, including the chunk
 * @returns a promise if the caller must stop reading until it resolves
 */
export function uploadTurn(sizeBytes: number, chunkBytes: number): Promise<void> | undefined {
  return stepOf(sizeBytes) > stepOf(sizeBytes - chunkBytes) ? turns().spend(STEP_BYTES) : undefined
}

function stepOf(sizeBytes: number): number {
  return Math.ceil((sizeBytes - FREE_BYTES) / STEP_BYTES)
}
