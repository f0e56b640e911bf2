import type { Scope } from '../checks/isolation.js'
import type { Group } from '../ledger.js'
import type { TopicView } from '../observation.js'
import type { Swarm } from '../swarm.js'

export interface Action {
  readonly scope: Scope
  /** Sends the requests, and then updates the model. A rejected request ends it. */
  readonly run: () => Promise<unknown>
  /** Returns what the operator does next if the command was a mistake. */
  readonly undo?: () => Action
}

/** A random topic as it was just observed, and one of its groups, which may be a replaced one. */
export interface Target extends TopicView {
  readonly group: Group
  readonly views: readonly TopicView[]
  /** Runs another random step, during a backup. */
  readonly interleave: () => Promise<void>
}

/** Returns `undefined` if there is nothing to act on. */
type Command = (swarm: Swarm, target: Target) => Action | undefined

export type Commands = Readonly<Record<string, Command>>
