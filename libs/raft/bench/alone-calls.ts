import type { CodecReading, CodecShape } from './codec-probe.js'
import type { Slices } from './slices.js'
import type { WalReading, WalShape } from './wal-probe.js'

/** Calls that benchmark single components of the library in a separate process. */
export interface AloneCalls {
  /** Returns the CPU time per proposal, in microseconds. */
  core(batch: number, forMs: number): Slices
  wal(directory: string, shape: WalShape): Promise<WalReading>
  codec(shape: CodecShape, forMs: number): CodecReading
}
