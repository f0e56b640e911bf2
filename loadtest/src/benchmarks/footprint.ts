import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { freePort } from '@sluice/e2e'
import { delay, median } from '@sluice/foundation'
import { IDLE_QUEUE_COUNT, type IdleCost, idleCosts } from '../idle-cost.js'
import { print } from '../output.js'
import type { RunContext } from '../runner.js'
import { sized } from '../smoke.js'
import { tableLines } from '../table.js'

const PACKAGED_CLI = 'dist/apps/cli/dist/main.js'
const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const ROUNDS = sized(3, 1)
const IDLE_MS = sized(3000, 0)
const READY = 'Sluice is ready'

const TEST_PROGRAM = `
  import { startTestBroker } from 'sluice/testing'
  const broker = await startTestBroker()
  process.once('SIGTERM', () => broker.stop().then(() => process.exit()))
  setInterval(() => {}, 1000)
  console.log('${READY}')`

interface Footprint {
  readonly readySeconds: number
  readonly memoryMegabytes: number
  readonly diskMegabytes: number
  readonly stopSeconds: number
  readonly idle: Awaited<ReturnType<typeof idleCosts>> | undefined
}

/** The proportional set size of a process and its descendants, which counts shared pages once. */
function memoryKilobytes(pid: string): number {
  const own = /^Pss: +(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'))![1]
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []
  return children.reduce((sum, child) => sum + memoryKilobytes(child), Number(own))
}

async function measure(
  args: readonly string[],
  {
    cwd,
    env,
    measuresIdle,
  }: { readonly cwd: string; readonly env: NodeJS.ProcessEnv; readonly measuresIdle: boolean },
  signal: AbortSignal,
): Promise<Footprint> {
  const folder = mkdtempSync(path.join(tmpdir(), 'sluice-footprint-'))
  // PostgreSQL runs as another user when this process is root.
  chmodSync(folder, 0o755)
  const place = {
    TMPDIR: folder,
    SLUICE_DATA_DIR: `${folder}/data`,
    SLUICE_PORT: String(await freePort()),
    SLUICE_KAFKA_PORT: '0',
  }
  const startedMs = performance.now()
  const child = spawn(process.execPath, args, {
    cwd,
    env: { ...process.env, ...place, ...env },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const exited = once(child, 'exit')
  try {
    const ready = new Promise<boolean>((resolve) =>
      createInterface(child.stdout)
        .on('line', (line) => line.includes(READY) && resolve(true))
        .on('close', () => resolve(false)),
    )
    if (!(await ready)) throw new Error(`${args.join(' ')} exited before it was ready`)
    const readySeconds = (performance.now() - startedMs) / 1000
    await delay(IDLE_MS, signal)
    const memoryMegabytes = memoryKilobytes(String(child.pid)) / 1024
    const diskMegabytes = Number.parseInt(execFileSync('du', ['-sm', folder], { encoding: 'utf8' }))
    const url = `http://127.0.0.1:${place.SLUICE_PORT}`
    const idle = measuresIdle ? await idleCosts({ pid: child.pid!, url }, signal) : undefined
    const stoppedMs = performance.now()
    child.kill('SIGTERM')
    await exited
    return {
      readySeconds,
      memoryMegabytes,
      diskMegabytes,
      idle,
      stopSeconds: (performance.now() - stoppedMs) / 1000,
    }
  } finally {
    child.kill('SIGTERM')
    await exited
    rmSync(folder, { recursive: true, force: true })
  }
}

export async function run(_flags: object, { closers, signal }: RunContext): Promise<boolean> {
  // The checkout's own bundle may be in use. Inside the checkout, this one finds the dependencies.
  mkdirSync(path.join(ROOT, '.sluice'), { recursive: true })
  const cwd = mkdtempSync(path.join(ROOT, '.sluice/footprint-'))
  closers.add('the package', () => rmSync(cwd, { recursive: true, force: true }))
  copyFileSync(path.join(ROOT, 'package.json'), path.join(cwd, 'package.json'))
  execFileSync(process.execPath, ['scripts/bundle.js', path.join(cwd, 'dist')], {
    cwd: ROOT,
    stdio: 'inherit',
  })
  const caches = mkdtempSync(path.join(tmpdir(), 'sluice-footprint-caches-'))
  closers.add('the caches', () => rmSync(caches, { recursive: true, force: true }))
  chmodSync(caches, 0o755)
  const testBroker = ['--input-type=module', '-e', TEST_PROGRAM]
  const forms: readonly (readonly [name: string, args: readonly string[]])[] = [
    ['sluice start', [PACKAGED_CLI, 'start']],
    ['sluice start --single', [PACKAGED_CLI, 'start', '--single']],
    ['test broker, first use', testBroker],
    ['test broker, later uses', testBroker],
  ]
  const samples = forms.map((): Footprint[] => [])
  for (let round = 0; round < ROUNDS; round++)
    for (const [i, [, args]] of forms.entries())
      samples[i]!.push(
        await measure(
          args,
          {
            cwd,
            env: args === testBroker ? { SLUICE_CACHE_DIR: `${caches}/${round}` } : {},
            measuresIdle: round === 0 && args !== testBroker,
          },
          signal,
        ),
      )
  const rows = forms.map(([name], i) => {
    const of = (field: Exclude<keyof Footprint, 'idle'>): number =>
      median(samples[i]!.map((sample) => sample[field]))
    return [
      name,
      `${of('readySeconds').toFixed(1)} s`,
      `${of('memoryMegabytes').toFixed(0)} MB`,
      `${of('diskMegabytes').toFixed(0)} MB`,
      `${of('stopSeconds').toFixed(1)} s`,
    ]
  })
  print(tableLines(['', 'ready after', 'memory', 'disk', 'stop'], rows).join('\n'))
  const idleRows = forms.flatMap(([name], i) => {
    const { idle } = samples[i]![0]!
    return idle === undefined ? [] : [[name, costText(idle.empty), costText(idle.withQueues)]]
  })
  print(tableLines(['idle', 'empty', `${IDLE_QUEUE_COUNT} queues with workers`], idleRows).join('\n'))
  return true
}

function costText({ corePercent, wakeUpsPerSecond }: IdleCost): string {
  return `${corePercent.toFixed(1)}% of a core, ${wakeUpsPerSecond.toFixed(0)} wake-ups/s`
}
