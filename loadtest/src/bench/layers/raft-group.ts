import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { freePort } from '@sluice/e2e'
import { ChildProgram } from '../../child-program.js'
import type { LoopResult } from '../../closed-loop.js'
import type { BenchContext } from '../bench-context.js'
import { resultOfLoop, type Work } from '../work.js'
import type { LayerLoad, RaftMemberSettings } from './layer-load.js'

const IN_FLIGHT = 64

/** A workload for one three-node Raft group with logs on disk, without the rest of the broker. */
export async function raftGroupWork({ programs, closers }: BenchContext): Promise<Work> {
  const directory = await mkdtemp(path.join(tmpdir(), 'sluice-bench-raft-'))
  closers.add('the logs of the Raft group', () => rm(directory, { recursive: true, force: true }))
  const ports = [await freePort(), await freePort(), await freePort()]
  const members = await Promise.all(
    ports.map(async (_, index) => {
      const settings: RaftMemberSettings = { index, ports, directory: path.join(directory, String(index)) }
      await mkdir(settings.directory)
      return new ChildProgram(path.join(programs, 'bench/layers/raft-member.js'), {
        args: [JSON.stringify(settings)],
      })
    }),
  )
  closers.add('the Raft group', () => Promise.all(members.map((member) => member.stop())))
  await Promise.all(members.map((member) => member.heard()))
  const [leader, ...followers] = members
  return {
    name: 'raft',
    title: `a Raft group of three nodes, ${IN_FLIGHT} commands in flight`,
    processes: [
      { name: 'leader', pid: leader!.pid },
      ...followers.map(({ pid }) => ({ name: 'followers', pid })),
    ],
    run: (seconds, metered) =>
      metered(async () => {
        const load: LayerLoad = { inFlight: IN_FLIGHT, seconds }
        return resultOfLoop(await leader!.ask<LoopResult>(load))
      }),
  }
}
