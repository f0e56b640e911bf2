import type { SnapshotSource } from '../host/state-machine.js'

/** Identifies a snapshot's data. */
export interface SnapshotContent {
  /** 16 random bytes that are generated with the data and sent with it. Equal ids mean equal data, on every node. */
  readonly id: Uint8Array
  readonly sizeBytes: number
  /** CRC-32 of all data, or `undefined` if the source does not provide one. */
  readonly crc: number | undefined
}

/** A snapshot source with identifiable data, so that an interrupted transfer of it can be resumed. */
export interface ContentSource extends SnapshotSource {
  readonly content: SnapshotContent
}

/** Returns a source's content identity. Sources from a snapshot store have one, and others may not. */
export function contentOf(source: SnapshotSource): SnapshotContent | undefined {
  return 'content' in source ? (source as ContentSource).content : undefined
}

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, i) => byte === b[i])
}
