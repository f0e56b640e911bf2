import { rejectionOf } from '../core/configuration.js'
import type { ConfigurationChange } from '../core/configuration.js'
import type { Configuration, NodeId } from '../core/types.js'
import type { Cluster } from './cluster.js'
import { nodeId } from './core-driver.js'
import type { Decision, DecisionOf } from './decision.js'
import { contextOf } from './invariants/fingerprint.js'
import type { SimNode } from './sim-node.js'
import type { SimReplica } from './sim-replica.js'
import type { Dependencies } from './dependencies.js'

const REPLACE_EVERY_MS = 60

/** The simulated operator. It changes memberships, truncates logs and recreates groups. */
export class SimOperator {
  readonly #cluster: Cluster
  readonly #around: Dependencies
  readonly #replacements: { readonly gone: NodeId; by: NodeId; readonly joint: boolean }[] = []
  /** Every configuration that a leader has accepted. */
  readonly #asked: { readonly tag: number; readonly configuration: Configuration }[] = []
  #isHealed = false

  constructor(cluster: Cluster, around: Dependencies) {
    this.#cluster = cluster
    this.#around = around
  }

  /** The groups in which a destroyed node has not been replaced yet. */
  get groupsWithGone(): readonly number[] {
    return this.#replacements.flatMap(({ gone }) => this.#groupsWith(gone))
  }

  /** Cancels the rollbacks that are still due. */
  heal(): void {
    this.#isHealed = true
  }

  /** Returns false if the decision is not an operator action. */
  carryOut(decision: Decision): boolean {
    switch (decision.kind) {
      case 'transfer':
        this.#transfer(decision)
        return true
      case 'campaign':
        this.#cluster
          .node(decision.node)
          ?.enter(() => this.#cluster.node(decision.node)?.replica(groupId(decision))?.group.campaign())
        return true
      case 'addVoter':
      case 'addLearner':
      case 'addPromotable':
      case 'remove':
      case 'demote':
        this.#changeOne(decision)
        return true
      case 'members':
        this.#changeMembers(decision)
        return true
      case 'checkpoint':
        this.#cluster.node(decision.node)?.checkpoint(groupId(decision))
        return true
      case 'compact':
        this.#cluster.node(decision.node)?.checkpoint(groupId(decision))
        this.#cluster.node(decision.node)?.compact(groupId(decision), decision.keep)
        return true
      case 'reopen':
        this.#reopen(decision)
        return true
      case 'recreate':
        this.#recreate(decision)
        return true
      case 'destroy':
        this.#replaceNode(decision)
        return true
      case 'loseLog':
        this.#loseLog(decision)
        return true
      case 'rollBack':
        this.#rollBack(decision)
        return true
      default:
        return false
    }
  }

  #transfer({ group, to }: DecisionOf<'transfer'>): void {
    const leader = this.#cluster.leader(group)
    if (leader === undefined) return
    this.#cluster.node(leader.node)?.enter(() => void leader.group.transferLeadership(nodeId(to)))
  }

  #changeOne(decision: DecisionOf<'addVoter' | 'addLearner' | 'addPromotable' | 'remove' | 'demote'>): void {
    const id = nodeId(decision.node)
    if (this.#cluster.node(id)?.isDestroyed !== false) return
    this.#change(decision.group, ({ voters, learners, promotable }) => {
      const others = {
        voters: voters.filter((other) => other !== id),
        learners: learners.filter((other) => other !== id),
        promotable: promotable.filter((other) => other !== id),
      }
      switch (decision.kind) {
        case 'addVoter':
          return { ...others, voters: [...others.voters, id] }
        case 'addLearner':
          return voters.includes(id) ? undefined : { ...others, learners: [...others.learners, id] }
        case 'addPromotable':
          if (voters.includes(id)) return undefined
          return {
            ...others,
            learners: [...others.learners, id],
            promotable: [...others.promotable, id],
          }
        case 'demote':
          return voters.includes(id) ? { ...others, learners: [...others.learners, id] } : undefined
        default:
          return others
      }
    })
  }

  #changeMembers({ group, voters: voterMask, learners: learnerMask }: DecisionOf<'members'>): void {
    const voters = this.#cluster.nodesOf(voterMask)
    const learners = this.#cluster.nodesOf(learnerMask & ~voterMask)
    // Keep destroyed voters, because the replacement procedure removes them.
    this.#change(group, (present) => {
      const gone = present.voters.filter((id) => this.#cluster.node(id)?.isDestroyed === true)
      return { voters: [...voters, ...gone], learners }
    })
  }

  /** Requests a membership change from the leader, unless the new configuration would have no live quorum. */
  #change(group: number, next: (present: Configuration) => ConfigurationChange | undefined): void {
    const leader = this.#cluster.leader(group)
    if (leader === undefined) return
    this.#cluster.node(leader.node)?.enter(() => this.#changeAt(leader, next))
  }

  #changeAt(leader: SimReplica, next: (present: Configuration) => ConfigurationChange | undefined): void {
    const present = leader.configuration
    const change = next(present)
    if (change === undefined) return
    const { tag } = leader.incarnation
    const context = contextOf(tag)
    const configuration: Configuration = {
      ...present,
      votersOutgoing: [],
      learners: [],
      promotable: [],
      ...change,
      context,
    }
    if (
      rejectionOf(configuration) !== undefined ||
      !this.#cluster.canLive(leader.incarnation.id, configuration)
    )
      return
    const outcome = leader.group.changeConfiguration({ ...change, context })
    if (outcome.kind !== 'accepted') return
    this.#asked.push({ tag, configuration: leader.configuration })
    this.#around.counts.configurationChanges++
  }

  #reopen({ group, node, ms }: DecisionOf<'reopen'>): void {
    const target = this.#cluster.node(node)
    target?.closeGroup(groupId({ group }))
    this.#around.later(ms, () => target?.openGroup(this.#cluster.incarnation(group)))
  }

  /** Replaces a group with a new, empty group that has the same id. Each node switches at a different time. */
  #recreate({ group, voters: voterMask, learners: learnerMask, ms }: DecisionOf<'recreate'>): void {
    const voters = this.#cluster.nodesOf(voterMask)
    if (voters.length === 0) return
    const learners = this.#cluster.nodesOf(learnerMask & ~voterMask)
    const incarnation = this.#cluster.addGroup(group, voters, learners)
    this.#around.counts.groupsRecreated++
    this.#cluster.liveNodes.forEach((node, i, { length }) => {
      // A node that is down opens the new incarnation when it starts.
      this.#around.later((ms * i) / length, () => {
        if (!incarnation.isRetired) node.openGroup(incarnation)
      })
    })
  }

  /** Destroys a node with its disk, and replaces it in all its groups by a new node with a different id. */
  #replaceNode({ node, joint }: DecisionOf<'destroy'>): void {
    const target = this.#cluster.node(node)
    if (target?.isDestroyed !== false || !this.#canSpare(target.id)) return
    target.destroy()
    const replacement = this.#cluster.addNode()
    replacement.start()
    this.#around.counts.nodesReplaced++
    // The destroyed node may itself have been the replacement for another one.
    for (const earlier of this.#replacements) if (earlier.by === target.id) earlier.by = replacement.id
    this.#replacements.push({ gone: target.id, by: replacement.id, joint: joint > 0 })
    if (this.#replacements.length === 1) this.#keepReplacing()
  }

  /**
   * Erases a node's logs, unless a group needs the node for a quorum, or any node is still recovering from such a loss.
   * Two overlapping losses could erase every copy of an entry.
   */
  #loseLog({ node, ms, machine }: DecisionOf<'loseLog'>): void {
    const target = this.#cluster.node(node)
    if (target?.isDestroyed !== false || !this.#canSpare(target.id)) return
    target.loseLog(machine > 0)
    this.#around.counts.logsLost++
    this.#startLater(target, ms)
  }

  /**
   * Reverts a node under the same conditions as `#loseLog`, and only if every other node has stored a later mark of it.
   * A node without such a mark cannot detect the rollback, and would count a stale vote.
   */
  #rollBack({ node, afterMs, ms, machine }: DecisionOf<'rollBack'>): void {
    const target = this.#cluster.node(node)
    const image = target?.image()
    if (target === undefined || image === undefined) return
    this.#around.later(afterMs, () => {
      if (this.#isHealed || target.isDestroyed || !this.#canSpare(target.id)) return
      // While members disagree on the configuration, the reverted node may be the only one that could be elected.
      if (this.#isChangingMembers) return
      // A replacement that recovers could not be added while its predecessor is missing.
      if (this.groupsWithGone.length > 0) return
      const reverted = machine > 0 ? image : { ...image, identity: target.identity.copy() }
      const others = this.#cluster.liveNodes.filter((other) => other !== target)
      if (!others.every(({ identity }) => identity.detects(reverted.identity, image.store.position))) return
      target.rollBack(reverted)
      this.#around.counts.rollbacks++
      this.#startLater(target, ms)
    })
  }

  get #isChangingMembers(): boolean {
    return [...this.#cluster.incarnations()].some((incarnation) =>
      this.#cluster.replicas(incarnation).some(({ group }) => !group.isConfigurationCommitted),
    )
  }

  #startLater(target: SimNode, ms: number): void {
    this.#around.later(ms, () => {
      if (!target.isUp && !target.isDestroyed) target.start()
    })
  }

  #canSpare(id: NodeId): boolean {
    if (this.#cluster.isRecovering) return false
    return this.#cluster.groupIds.every((group) => {
      const { tag } = this.#cluster.incarnation(group)
      const asked = this.#asked.filter((change) => change.tag === tag)
      const all = [...this.#cluster.configurations(group), ...asked.map((change) => change.configuration)]
      return all.every(
        (configuration) =>
          configuration.voters.length === 0 || this.#cluster.canLive(group, configuration, id),
      )
    })
  }

  /**
   * Periodically advances the replacement of destroyed nodes. It keeps checking until the simulation ends, because an
   * uncommitted membership change may be lost with its leader.
   */
  #keepReplacing(): void {
    for (const replacement of this.#replacements)
      for (const group of this.#groupsWith(replacement.gone)) this.#replaceIn(group, replacement)
    this.#around.later(REPLACE_EVERY_MS, () => this.#keepReplacing())
  }

  #replaceIn(group: number, { gone, by, joint }: { gone: NodeId; by: NodeId; joint: boolean }): void {
    this.#change(group, ({ voters, learners, promotable }) => {
      const left = {
        voters: voters.filter((id) => id !== gone),
        learners: learners.filter((id) => id !== gone),
        promotable: promotable.filter((id) => id !== gone),
      }
      if (learners.includes(gone)) {
        const known = voters.includes(by) || learners.includes(by)
        return known ? left : { ...left, learners: [...left.learners, by] }
      }
      if (joint) {
        const { learners: others } = left
        return {
          voters: [...left.voters.filter((id) => id !== by), by],
          learners: others.filter((id) => id !== by),
        }
      }
      // Add the new node as a learner, wait for its promotion, and then remove the old node.
      if (voters.includes(by)) return left
      if (learners.includes(by) && promotable.includes(by)) return undefined
      return {
        voters,
        learners: [...learners.filter((id) => id !== by), by],
        promotable: [...promotable.filter((id) => id !== by), by],
      }
    })
  }

  /** Returns the groups that have no leader, or whose leader still lists the destroyed node as a member. */
  #groupsWith(gone: NodeId): readonly number[] {
    return this.#cluster.groupIds.filter((group) => {
      const leader = this.#cluster.leader(group)
      return leader === undefined || this.#cluster.missingMembers(leader).includes(gone)
    })
  }
}

function groupId({ group }: { readonly group: number }): SimReplica['incarnation']['id'] {
  return group as SimReplica['incarnation']['id']
}
