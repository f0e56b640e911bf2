/**
 * An applied index of at least this value marks an incomplete restore. No Raft log can continue from it, so a broker of
 * any version that finds it at startup copies the partition again.
 */
export const RESTORING_INDEX = 2 ** 52

export function isRestoring(appliedIndex: number): boolean {
  return appliedIndex >= RESTORING_INDEX
}
