import { afterEach, beforeEach, describe, expect, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { freePort } from './free-port.js'
import { ManagedProcess, type ProcessListener, ProcessStartError } from '../src/supervisor/managed-process.js'
import type { ProcessPlan } from '../src/supervisor/process-plan.js'
import { isAlive } from '../src/supervisor/signal-process.js'
import { fixtureScripts, shortTimes, TestClock, World } from './world.js'

let world: World
let started: ManagedProcess[]
let heard: string[]

const listener: ProcessListener = {
  line: (name, text) => heard.push(`${name}: ${text}`),
  changed: () => undefined,
  ended: (name, reason) => heard.push(`${name} ${reason}`),
  recovered: (name) => heard.push(`${name} recovered`),
}

beforeEach(() => {
  world = new World()
  started = []
  heard = []
})

afterEach(async () => {
  for (const one of started) one.kill()
  await Promise.all(started.map((one) => one.stop()))
  world.remove()
})

async function manage(): Promise<ManagedProcess> {
  const port = await freePort()
  const plan: ProcessPlan = {
    name: 'one',
    kind: 'broker',
    id: 1,
    host: '127.0.0.1',
    port,
    script: fixtureScripts.broker,
    args: ['--cluster=test', '--name=one'],
    env: { ...world.env, BROKER_PORT: String(port) },
    readyPath: '/health/ready',
  }
  const managed = new ManagedProcess(plan, shortTimes, listener, systemClock)
  started.push(managed)
  return managed
}

describe('a managed process', () => {
  test('is ready when its start resolves, and gone when its stop does', async () => {
    const managed = await manage()
    await managed.start()
    const pid = managed.pid!
    expect(isAlive(pid)).toBe(true)
    expect(await managed.stop()).toBe('stopped')
    expect(isAlive(pid)).toBe(false)
    expect(heard.join()).toContain('"msg":"listening"')
  })

  test('that exits during startup fails the start with its last log lines', async () => {
    world.order('one', 'fail')
    const failure = (await manage()).start()
    await expect(failure).rejects.toThrow('one exited with code 3')
    const error = await failure.catch((reason: unknown) => reason)
    expect(error).toBeInstanceOf(ProcessStartError)
    expect((error as ProcessStartError).lastLines.join()).toContain('cannot go on')
  })

  test('that exits unexpectedly is reported and restarted on the same port', async () => {
    const managed = await manage()
    await managed.start()
    const pid = managed.pid
    await fetch(`http://127.0.0.1:${managed.plan.port}/crash`).catch(() => undefined)
    await until(() => managed.ready && managed.pid !== pid, 10_000)
    expect(heard).toContain('one exited with code 7')
    await until(() => heard.includes('one recovered'), 1000)
  })

  test('that was killed is restarted', async () => {
    const managed = await manage()
    await managed.start()
    const pid = managed.pid!
    process.kill(pid, 'SIGKILL')
    await until(() => managed.ready && managed.pid !== pid, 10_000)
    expect(heard).toContain('one was killed by SIGKILL')
  })

  test('that does not stop when asked is killed', async () => {
    world.order('one', 'stubborn')
    const managed = new ManagedProcess(
      (await manage()).plan,
      { ...shortTimes, stopTimeoutMs: 200 },
      listener,
      systemClock,
    )
    started.push(managed)
    await managed.start()
    const pid = managed.pid!
    expect(await managed.stop()).toBe('killed')
    expect(isAlive(pid)).toBe(false)
  })

  test('that is never ready fails the start with the reason and the name of the timeout setting', async () => {
    world.order('one', 'late')
    const clock = new TestClock()
    const managed = new ManagedProcess((await manage()).plan, shortTimes, listener, clock)
    started.push(managed)
    const start = managed.start()
    start.catch(() => undefined)
    await until(() => heard.join().includes('"msg":"listening"'), 10_000)
    const readBefore = clock.readCount
    await until(() => clock.readCount > readBefore + 2, 10_000)
    clock.advance(shortTimes.startTimeoutMs)
    await expect(start).rejects.toThrow(
      'one was not ready within 10000 ms (it was told to be late); on a slow machine, raise SLUICE_START_TIMEOUT_MS',
    )
  })

  test('has no start timeout until its dependencies are ready', async () => {
    const clock = new TestClock()
    const managed = new ManagedProcess((await manage()).plan, shortTimes, listener, clock)
    started.push(managed)
    const dependencies = Promise.withResolvers<undefined>()
    const start = managed.start({ ready: dependencies.promise })
    await until(() => heard.join().includes('"msg":"listening"'), 10_000)
    clock.advance(2 * shortTimes.startTimeoutMs)
    expect(managed.ready).toBe(false)
    dependencies.resolve(undefined)
    await start
    expect(managed.ready).toBe(true)
  })

  test('whose dependency fails waits to be stopped, and does not report a failure of its own', async () => {
    const managed = await manage()
    const start = managed.start({ ready: Promise.reject(new Error('no database')) })
    const failure = start.catch((error: unknown) => error)
    await until(() => heard.join().includes('"msg":"listening"'), 10_000)
    await managed.stop()
    expect(await failure).toMatchObject({ message: 'one was stopped', hasEnded: false })
  })

  test('that was stopped before it started does not start', async () => {
    const managed = await manage()
    await managed.stop()
    await expect(managed.start()).rejects.toThrow('was stopped')
    expect(managed.pid).toBeUndefined()
  })
})
