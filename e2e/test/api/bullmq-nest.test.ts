import { spawnSync } from 'node:child_process'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { BullmqProject } from '../../src/harness/bullmq-project.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { ROOT } from '../packaging/documented-code.js'
import { NEST_TSCONFIG } from '../packaging/nest-config.js'

const APPLICATION = `
  import { once } from 'node:events'
  import { setTimeout } from 'node:timers/promises'
  import {
    BullModule, InjectQueue, OnWorkerEvent, Processor, QueueEventsHost, QueueEventsListener, WorkerHost,
  } from '@nestjs/bullmq'
  import { Injectable, Module } from '@nestjs/common'
  import { NestFactory } from '@nestjs/core'
  import { Job, Queue, UnrecoverableError } from 'bullmq'

  @Processor('mail', { concurrency: 4 })
  class MailProcessor extends WorkerHost {
    async process(job: Job) {
      if (job.name === 'bounce') throw new UnrecoverableError('no such user')
      if (job.name === 'flaky' && job.attemptsMade === 0) throw new Error('busy')
      if (job.name === 'welcome') await job.updateProgress(50)
      return { sentTo: job.data.to }
    }

    @OnWorkerEvent('progress')
    onProgress(job: Job, progress: number) { console.log('event', job.name, 'progress', progress) }

    @OnWorkerEvent('completed')
    onCompleted(job: Job) { console.log('event', job.name, 'completed', job.attemptsMade) }

    @OnWorkerEvent('failed')
    onFailed(job: Job, error: Error) { console.log('event', job.name, 'failed', error.message) }

    @OnWorkerEvent('error')
    onError(error: Error) { console.log('event error', error) }
  }

  @QueueEventsListener('mail')
  class MailEvents extends QueueEventsHost {}

  @Injectable()
  class MailService {
    constructor(@InjectQueue('mail') private queue: Queue, private events: MailEvents) {}

    async sendAll() {
      await this.queue.upsertJobScheduler('digest', { every: 1000, limit: 2 }, { name: 'digest', data: { to: 'all' } })
      const jobs = [
        await this.queue.add('welcome', { to: 'ada' }, { jobId: 'welcome-ada' }),
        await this.queue.add('welcome', { to: 'duplicate' }, { jobId: 'welcome-ada' }),
        await this.queue.add('reminder', { to: 'bob' }, { delay: 200 }),
        ...(await this.queue.addBulk([{ name: 'flaky', data: { to: 'eve' } }, { name: 'bounce', data: {} }])),
      ]
      for (const job of jobs)
        console.log('result', await job.waitUntilFinished(this.events.queueEvents).catch((error) => error.message))
    }
  }

  @Module({ imports: [BullModule.registerQueue({ name: 'mail' })], providers: [MailProcessor, MailEvents, MailService] })
  class MailModule {}

  @Processor('reports')
  class ReportProcessor extends WorkerHost {
    constructor(@InjectQueue('reports') readonly queue: Queue) { super() }

    async process(job: Job) {
      const terminated = once(process, 'SIGTERM')
      console.log('started', job.name, job.attemptsMade)
      await terminated
      await setTimeout(300)
    }
  }

  @Module({ imports: [BullModule.registerQueue({ name: 'reports' })], providers: [ReportProcessor] })
  class ReportModule {}

  const bull = BullModule.forRoot({
    connection: { path: process.env.REDIS_SOCKET },
    defaultJobOptions: {
      attempts: 3,
      backoff: { type: 'exponential', delay: 50 },
      removeOnComplete: { age: 3600, count: 1000 },
      removeOnFail: 5000,
    },
  })

  @Module({ imports: [bull, MailModule, ReportModule] })
  class AppModule {}

  const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] })
  app.enableShutdownHooks()
  if (process.env.TASK === 'mail') await app.get(MailService).sendAll()
  if (process.env.TASK === 'reports')
    await app.get(ReportProcessor).queue.addBulk(['may', 'june', 'july'].map((name) => ({ name, data: {} })))`

const closers = new Closers()
let sluice: Sluice
let project: BullmqProject

beforeAll(async () => {
  const cluster = await LocalCluster.start({ single: true, brokers: 1 })
  closers.add('cluster', () => cluster.destroy())
  const url = `http://127.0.0.1:${cluster.port}`
  sluice = new Sluice(url)
  closers.add('client', () => sluice.close())
  project = await BullmqProject.create(
    url,
    { 'main.ts': APPLICATION, 'tsconfig.json': NEST_TSCONFIG },
    closers,
  )
  const { status, stdout } = spawnSync(path.join(ROOT, 'node_modules/.bin/tsc'), ['-p', project.folder])
  if (status !== 0) throw new Error(`The application does not compile:\n${String(stdout)}`)
}, 300_000)

afterAll(() => closers.closeAll())

test('a NestJS application runs unique, delayed, failing and scheduled jobs, and receives their events and results', async () => {
  const events = [
    'bounce failed no such user',
    'digest completed 1',
    'digest completed 1',
    'flaky completed 2',
    'flaky failed busy',
    'reminder completed 1',
    'welcome completed 1',
    'welcome progress 50',
  ]
  const results = [...['ada', 'ada', 'bob', 'eve'].map((name) => `{ sentTo: '${name}' }`), 'no such user']
  const app = project.start('main.js', { TASK: 'mail' })
  await app.until(
    () => app.linesOf('event').length >= events.length && app.linesOf('result').length >= results.length,
  )
  // After its hooks, Nest ends the process with the signal that it received.
  expect(await app.stop()).toBeNull()
  expect(app.linesOf('event').sort()).toEqual(events)
  expect(app.linesOf('result')).toEqual(results)
  expect(await sluice.countJobs('mail')).toMatchObject({ completed: { count: 5 }, failed: { count: 1 } })
})

test('after SIGTERM, a NestJS application finishes its running job, and leaves the others with all their attempts', async () => {
  const started: string[][] = []
  for (const env of [{ TASK: 'reports' }, {}]) {
    const app = project.start('main.js', env)
    await app.logged('started')
    expect(await app.stop()).toBeNull()
    started.push(app.linesOf('started'))
  }
  expect(started).toEqual([['may 0'], ['june 0']])
  expect(await sluice.countJobs('reports')).toMatchObject({
    completed: { count: 2 },
    active: { count: 0 },
    waiting: { count: 1 },
  })
})
