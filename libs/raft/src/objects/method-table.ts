import type { MethodDefinition } from './definition.js'

export interface TableMethod extends MethodDefinition {
  readonly object: string
  readonly target: object
}

/**
 * Assigns an id to each method of the replicated objects. Raft log entries refer to methods by these ids. Methods are
 * numbered in order of the application code version that introduced them, so adding methods in a later version does not
 * change existing ids.
 */
export class MethodTable {
  readonly #methods: readonly TableMethod[]
  readonly #ids = new Map<string, { readonly version: number; readonly id: number }[]>()

  /** @param methods the replicated methods, in the order in which their objects were added to the state machine */
  constructor(methods: readonly TableMethod[]) {
    const order = new Map<string, number>()
    for (const { object } of methods) if (!order.has(object)) order.set(object, order.size)
    this.#methods = [...methods].sort(
      (a, b) =>
        a.version - b.version ||
        order.get(a.object)! - order.get(b.object)! ||
        (a.implementation < b.implementation ? -1 : 1),
    )
    for (const [id, { object, name, version }] of this.#methods.entries()) {
      const key = keyOf(object, name)
      const versions = this.#ids.get(key) ?? []
      versions.push({ version, id })
      this.#ids.set(key, versions)
    }
  }

  /** The highest code version of any replicated method. */
  get version(): number {
    return this.#methods.at(-1)?.version ?? 0
  }

  /**
   * Returns the replicated method with this id, or `undefined`. A node stops if it lacks the version of the
   * application's methods that its Raft group has enabled, so all running nodes resolve that version's ids identically.
   */
  at(id: number): TableMethod | undefined {
    return this.#methods[id]
  }

  /**
   * Returns the id of a replicated method's latest implementation up to code version `version`, or `undefined` if there
   * is none.
   */
  idOf(object: string, name: string, version: number): number | undefined {
    return this.#ids.get(keyOf(object, name))?.findLast((candidate) => candidate.version <= version)?.id
  }

  /** Returns true if the object has a replicated method with this name in any version. */
  has(object: string, name: string): boolean {
    return this.#ids.has(keyOf(object, name))
  }
}

function keyOf(object: string, name: string): string {
  return `${object} ${name}`
}
