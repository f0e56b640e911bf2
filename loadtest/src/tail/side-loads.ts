import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { delay } from '@sluice/foundation'
import { BULK_IN_FLIGHT, publishWorkload } from '../peers/workloads.js'
import { compaction } from './compaction-load.js'
import type { SideLoad, SideLoadName } from './side-load.js'

const BULK = publishWorkload(BULK_IN_FLIGHT, 1000)
/** This long a bulk load warms up its code, or stores about 100 MB. */
const FILL_SECONDS = 10
/** Compression needs about five times as long as publishing. */
const COMPRESSION_FILL_SHARE = 0.25

const bulk: SideLoad = {
  async prepare({ connect, seconds }) {
    const client = await connect()
    await client.measure(BULK, FILL_SECONDS)
    return async () => `${Math.round((await client.measure(BULK, seconds)).acknowledgedPerSecond!)} msg/s`
  },
}

const compression: SideLoad = {
  env: { BROKER_COMPRESS_AFTER_MS: '1000' },
  async prepare({ connect, deployment, seconds, warmUpSeconds, signal }) {
    const client = await connect()
    await client.measure(BULK, (warmUpSeconds + seconds) * COMPRESSION_FILL_SHARE)
    const workSeconds = async (): Promise<number> => {
      const metrics = await (await fetch(`http://127.0.0.1:${deployment.brokerPorts![0]}/metrics`)).text()
      return Number(/^sluice_compression_seconds_total\S* (\S+)$/m.exec(metrics)?.[1])
    }
    return async () => {
      const before = await workSeconds()
      await delay(seconds * 1000, signal)
      const share = ((await workSeconds()) - before) / seconds
      if (!(share > 0)) throw new Error('No slice was compressed during the measurement.')
      return `compression in ${(100 * share).toFixed(1)}% of a broker's time`
    }
  },
}

const backup: SideLoad = {
  async prepare({ connect, deployment, seconds, closers, signal }) {
    const { messages } = await (await connect()).measure(BULK, FILL_SECONDS)
    const folder = await mkdtemp(path.join(os.tmpdir(), 'sluice-tail-'))
    closers.add('the backups', () => rm(folder, { recursive: true, force: true }))
    const cli = path.join(deployment.checkout!, 'apps/cli/dist/main.js')
    return async () => {
      const endsAt = performance.now() + seconds * 1000
      let count = 0
      while (performance.now() < endsAt) {
        const target = path.join(folder, String(count++))
        await promisify(execFile)(process.execPath, [cli, 'backup', '--url', deployment.address, target], {
          signal,
        })
      }
      return `${count} backups of ${messages} messages`
    }
  },
}

export const SIDE_LOADS: Readonly<Record<SideLoadName, SideLoad>> = { bulk, compaction, compression, backup }
