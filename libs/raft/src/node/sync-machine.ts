import type { NodeMachine } from './node-machine.js'

/** Submits the commands of replicated objects to their group's log. */
export interface SyncCommandSink {
  /**
   * Submits a command, and resolves with the value that `apply` returned on this node.
   * @throws CommandFailedError, CommandTooLargeError
   */
  submit(payload: Uint8Array, options?: { readonly signal?: AbortSignal }): Promise<unknown>
  /** Resolves once every command that completed on any node before this call is applied on this node. */
  barrier(options?: { readonly signal?: AbortSignal }): Promise<void>
}

/** The replicated objects of a node, as one state machine. */
export interface SyncMachine extends NodeMachine {
  /** Called once, before any other method. */
  attach(sink: SyncCommandSink): void
  /** The highest code version that this node supports. */
  readonly selfCodeVersion: number
  /** The code version that the group has enabled. */
  readonly codeVersion: number
  /**
   * Enables a code version through a replicated command. Rejects if this node lacks the version, or if it is a
   * downgrade.
   */
  setCodeVersion(version: number): Promise<void>
  /** Called when a command or a snapshot changes the group's code version. */
  onCodeVersionChanged?: ((version: number, before: number) => void) | undefined
}
