/** A smoke run keeps a benchmark's checks of correctness, but is too small and too short for its figures to mean anything. */
export const IS_SMOKE_RUN = process.env['BENCH_SMOKE'] === 'true'

/** Chooses a size or a duration that no flag sets. */
export function sized<Size>(full: Size, smoke: Size): Size {
  return IS_SMOKE_RUN ? smoke : full
}
