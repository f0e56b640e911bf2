import { spawnSync } from 'node:child_process'
import { runInNewContext } from 'node:vm'
import { changeV8Flags, EnvReader, readV8Tuning, type V8Tuning } from '@sluice/service'

const MIB = 1024 * 1024
const PROBE_TIMEOUT_MS = 5000

/**
 * Returns the environment variables that tune glibc's allocator for a service. Other C libraries ignore them. By default
 * glibc keeps a separate arena for each thread and retains ever larger freed blocks, so a broker under full write load
 * occupies a sixth more memory than it uses. A broker returns large buffers to the operating system, because its caches
 * would fragment the heap. The other services only pass buffers on, and reuse them to save a page fault for every 4 KiB.
 */
export function allocatorSettings(kind: string): Readonly<Record<string, string>> {
  const isBroker = kind === 'broker'
  return {
    MALLOC_MMAP_THRESHOLD_: String(isBroker ? MIB / 2 : 8 * MIB),
    MALLOC_TRIM_THRESHOLD_: String(isBroker ? 8 * MIB : 48 * MIB),
    MALLOC_ARENA_MAX: '2',
  }
}

/** The defaults of a service in a single process. The log cache is mainly for followers, and its broker has none. */
export const HOSTED_DEFAULTS = { BROKER_LOG_CACHE_BYTES: String(4 * MIB) } as const

/**
 * For a process that hosts a broker, and is already running. By default V8 lets the heap grow to four times its live
 * size, and job results fill that space, because they live just long enough to reach the old generation.
 */
export function limitHeapGrowth(tuning: V8Tuning): void {
  changeV8Flags(tuning, (set) => {
    set('--heap-growing-percent=40 --expose-gc')
    const collectGarbage = runInNewContext('gc') as () => void
    set('--no-expose-gc')
    // V8 sets the next threshold only at the end of a full collection.
    collectGarbage()
  })
}

/** Returns the V8 flags for a service's process. Node exits if it does not know a flag, so they are tried first. */
export function nodeArguments(
  kind: string,
  env: NodeJS.ProcessEnv,
  warn: (text: string) => void,
): readonly string[] {
  if (!readV8Tuning(new EnvReader(env))) return []
  const flags = collectorFlags(kind)
  const probe = spawnSync(process.execPath, [...flags, '--version'], {
    env,
    stdio: 'ignore',
    timeout: PROBE_TIMEOUT_MS,
  })
  if (probe.status === 0) return flags
  warn(
    `Node does not start with ${flags.join(' ')}; continuing without V8's flags, as with SLUICE_TUNE_V8=false`,
  )
  return []
}

/**
 * Returns the V8 flags that tune garbage collection (GC) for a service. V8 collects the old generation when memory use,
 * including new buffers, reaches a threshold. By default that threshold is only slightly above the size of a slowly
 * growing heap, so a process that handles large batches would spend up to two thirds of its time in GC. The flags raise
 * the threshold. A broker's heap grows with the number of partitions, so a broker's threshold is a multiple of its heap
 * size, and a smaller young generation offsets the extra memory.
 */
function collectorFlags(kind: string): readonly string[] {
  return kind === 'broker'
    ? ['--heap-growing-percent=120', '--max-semi-space-size=8']
    : ['--initial-old-space-size=96']
}
