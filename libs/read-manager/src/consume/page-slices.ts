import { noteActivity, processLocal, TurnBudget } from '@sluice/foundation'

/** A page up to this size is decoded and encoded at once. */
export const SLICE_BYTES = 128 * 1024

const budget = processLocal(() => new TurnBudget(SLICE_BYTES))

/** Resolves when a large page may process its next slice. The large pages of a process take turns. */
export async function nextSlice(): Promise<void> {
  await budget().spend(SLICE_BYTES)
  noteActivity('a large page of messages')
}
