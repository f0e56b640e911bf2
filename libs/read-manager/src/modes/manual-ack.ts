import { CursorSource } from './cursor-source.js'
import type { Mode } from './mode.js'

/** `ack: manual`: the cursor moves only with an acknowledgement, so a lost response needs no repair. */
export const manualAck: Mode = async (parts, pass) => {
  const source = new CursorSource(parts, pass)
  await pass.visitAll((partitions) => pass.takeInTurn(partitions, source))
  return { watch: source.watch }
}
