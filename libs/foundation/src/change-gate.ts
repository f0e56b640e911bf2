/** Every this many runs, the work is done anyway, to find changes that the version does not reflect. */
const RUNS_MAX = 30

/** Skips periodic work while its input is unchanged. */
export class ChangeGate {
  #finishedVersion: string | undefined
  #runCount = 0

  /** @param work resolves with false if it is unfinished. It is then repeated in the next run, as after a failure. */
  async run(version: string, work: () => Promise<boolean>): Promise<void> {
    if (version === this.#finishedVersion && ++this.#runCount < RUNS_MAX) return
    this.#runCount = 0
    this.#finishedVersion = undefined
    if (await work()) this.#finishedVersion = version
  }
}
