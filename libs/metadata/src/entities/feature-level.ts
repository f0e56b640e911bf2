export interface FeatureRange {
  readonly min: number
  readonly max: number
}

/** The feature levels whose data this build reads. */
export const FEATURES: FeatureRange = { min: 2, max: 12 }

/** The feature levels at which this build serves requests: the previous release's, and its own. */
export const RUNNING_LEVELS: FeatureRange = { min: 11, max: FEATURES.max }

/** The feature levels assumed for a broker that reports none, and therefore runs Sluice's first version. */
export const FIRST_FEATURES: FeatureRange = { min: 1, max: 1 }

export function supports({ min, max }: FeatureRange, level: number): boolean {
  return min <= level && level <= max
}

export function toFeatureRange(value: unknown): FeatureRange | undefined {
  const { min, max } = (value ?? {}) as Record<string, unknown>
  if (!isLevel(min) || !isLevel(max) || min > max) return undefined
  return { min, max }
}

function isLevel(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 1
}
