import { CursorSource } from './cursor-source.js'
import type { Mode } from './mode.js'

/**
 * Serves a consumer with `ack: manual`. Its offset advances only with an acknowledgement, so nothing has to be requeued
 * when a response is lost.
 */
export const manualAck: Mode = async (parts, pass) => {
  const source = new CursorSource(parts, pass)
  await pass.visitAll((partitions) => pass.takeSerially(partitions, source))
  return { watch: source.watch }
}
