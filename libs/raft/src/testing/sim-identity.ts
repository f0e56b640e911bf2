import type { NodeId } from '../core/types.js'
import { incarnationOf } from '../host/codec.js'
import { contradicts, type NodeMark } from '../host/node-mark.js'
import type { MarkStore } from '../host/rollback-watch.js'

/** What a simulated node stores beside its logs. */
export class SimIdentity implements MarkStore {
  readonly node: NodeId
  readonly uuid: Uint8Array
  epoch = 0
  saved: readonly NodeMark[] = []

  constructor(node: NodeId) {
    this.node = node
    this.uuid = new Uint8Array(16).fill(node)
  }

  save(marks: readonly NodeMark[]): void {
    this.saved = marks
  }

  copy(): SimIdentity {
    return Object.assign(new SimIdentity(this.node), { epoch: this.epoch, saved: this.saved })
  }

  /** Returns true if the saved marks contradict a peer that starts with this identity and position. */
  detects({ node, uuid, epoch }: SimIdentity, position: number): boolean {
    const stamp = {
      node,
      directory: incarnationOf(uuid),
      epoch: epoch + 1,
      run: -1,
      position,
      startPosition: position,
    }
    return this.saved.some((mark) => mark.node === node && contradicts(stamp, mark))
  }
}
