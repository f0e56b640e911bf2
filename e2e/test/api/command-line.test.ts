import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import os from 'node:os'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { BUILD_VERSION } from '@sluice/foundation'
import { eventually, until } from '@sluice/foundation/testing'
import { CLI } from '../../src/harness/cli-program.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { ROOT } from '../packaging/documented-code.js'
import { sampleJobs } from './sample-jobs.js'

let cluster: LocalCluster
let directory: string
beforeAll(async () => {
  directory = mkdtempSync(path.join(os.tmpdir(), 'sluice-command-line-'))
  mkdirSync(path.join(directory, 'bin'))
  symlinkSync(CLI, path.join(directory, 'bin/sluice'))
  cluster = await LocalCluster.start({ single: true, brokers: 1 })
}, 120_000)
afterAll(async () => {
  await cluster.destroy()
  rmSync(directory, { recursive: true, force: true })
})

interface Ended {
  /** null when a signal ended it. */
  readonly code: number | null
  readonly out: string
  readonly errors: string
}

function begin(script: string): { readonly child: ChildProcess; readonly ended: Promise<Ended> } {
  const child = spawn('sh', ['-c', script], {
    cwd: directory,
    env: {
      ...process.env,
      PATH: `${directory}/bin:${process.env['PATH'] ?? ''}`,
      SLUICE_URL: `http://127.0.0.1:${cluster.port}`,
      XDG_STATE_HOME: directory,
    },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let out = ''
  let errors = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text))
  child.stderr.setEncoding('utf8').on('data', (text: string) => (errors += text))
  const ended = new Promise<Ended>((resolve) => child.on('close', (code) => resolve({ code, out, errors })))
  return { child, ended }
}

/** Runs a shell script to its end. */
const type = (script: string): Promise<Ended> => begin(script).ended

async function respond(script: string): Promise<string> {
  const { code, out, errors } = await type(script)
  expect({ script, code, errors }).toEqual({ script, code: 0, errors: '' })
  return out
}

test('npm links the command in a checkout of the repository', async () => {
  expect(await respond(`"${ROOT}/node_modules/.bin/sluice" --version`)).toBe(`${BUILD_VERSION}\n`)
})

test("the banner's examples work on a cluster that already has producers and consumers", async () => {
  await cluster.api.registerProducer('earlier')
  await cluster.api.registerConsumer('earlier')
  const examples = Array.from(cluster.output.matchAll(/^ npx (sluice .*)$/gm), ([, command]) => command!)
  expect(await respond(['unset SLUICE_URL', ...examples].join(' && '))).toBe(
    '1 message is stored, in hello.1 at offset 0.\nHello, Sluice\n',
  )
})

test('messages of the command line, of standard input and of a file come back in order', async () => {
  expect(await respond("sluice produce orders 'first order'")).toBe(
    '1 message is stored, in orders.1 at offset 0.\n',
  )
  await respond(
    String.raw`printf 'k1\tone\n\r\nk2\ttwo' | sluice produce orders --key-separator '\t' --header from=me`,
  )
  expect(await respond('sluice consume orders --no-follow')).toBe('first order\none\ntwo\n')
  expect(
    await respond(
      "sluice consume orders --from 1 --no-follow --format '{offset} {key}={value} {header:from}'",
    ),
  ).toBe('1 k1=one me\n2 k2=two me\n')
  await respond('sluice consume orders --no-follow --json > saved.jsonl')
  await respond('sluice produce copy --json --file saved.jsonl')
  expect(await respond('sluice consume copy --no-follow --json')).toBe(
    (await respond('cat saved.jsonl')).replaceAll('orders.1', 'copy.1'),
  )
})

test('a new topic gets the default retention, unless it opts out', async () => {
  await respond('sluice topic defaults --retention-acked 2d --retention-messages 5000000')
  expect(await respond('sluice topic defaults')).toContain('5000000 messages, 2 days after ack')
  expect(await respond('sluice topic create inheriting --json')).toContain('"retention_acked_ms": 172800000')
  expect(await respond('sluice topic create forever --retention none --json')).not.toContain('retention')
  expect(await respond('sluice topic defaults --retention-acked none --retention-messages none')).toContain(
    'unlimited',
  )
})

test('the list of topics has the singular for a retention of one day or one message', async () => {
  await respond('sluice topic create daily --retention 1d --retention-messages 1 --retention-acked 36h')
  expect(await respond('sluice topic list')).toMatch(/^daily .* 1 day, 1 message, 1\.5 days after ack /m)
})

test("a topic's acks setting is shown and can be changed", async () => {
  await respond('sluice topic create readings --partitions 1 --acks leader')
  expect(await respond('sluice topic describe readings')).toMatch(/^acks +leader$/m)
  await respond('sluice topic alter readings --acks quorum --tombstone-retention 2h')
  const described = await respond('sluice topic describe readings')
  expect(described).not.toContain('leader')
  expect(described).toMatch(/^tombstone_retention_ms +7200000$/m)
  expect(described).toMatch(/^kafka_partitions +readings\.1=0$/m)
  expect(await respond('sluice topic alter readings --replicas 1')).toContain('in the background')
  const reduced = await respond('sluice topic describe readings')
  expect(reduced).toMatch(/^replication_factor +1$/m)
  expect(reduced).toMatch(/^replicas +readings\.1=\d(,\d)*$/m)
  expect((await type('sluice topic alter readings --acks all')).errors).toContain(
    'Allowed choices are quorum, leader',
  )
})

test("changing a compacted topic's partitions needs --force", async () => {
  await respond('sluice topic create users --partitions 2 --compacted')
  for (const flags of ['--partitions 4', '--growth rate --growth-limit 5'])
    expect(await type(`sluice topic alter users ${flags}`)).toMatchObject({
      code: 1,
      errors: expect.stringMatching(/compacted topic users .* pass force/),
    })
  expect(await respond('sluice topic alter users --partitions 4 --force')).toContain('Updated topic users.')
})

test('creating a topic that exists applies what was never set, and fails if nothing is', async () => {
  await cluster.api.registerProducer('signups')
  expect(await respond('sluice topic create signups --partitions 3')).toContain('Topic signups exists.')
  expect(await respond('sluice topic describe signups')).toMatch(/^key_partitions +3$/m)
  expect(await type('sluice topic create signups --partitions 4')).toMatchObject({ code: 1 })
})

test('a service that is started without the CLI also rejects a former setting', async () => {
  const program = path.join(CLI, '../../../write-manager/dist/main.js')
  const { code, out, errors } = await type(`SLUICE_TLS_PLAIN=taken node ${program}`)
  expect(code).toBe(1)
  expect(out + errors).toContain('SLUICE_TLS_PLAIN is not a setting; did you mean SLUICE_TLS_OPTIONAL?')
})

test('NODE_USE_ENV_PROXY sends no command to the proxy', async () => {
  let connectionCount = 0
  const proxy = createServer((socket) => {
    connectionCount++
    socket.destroy()
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const address = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
  const env = `NODE_USE_ENV_PROXY=1 http_proxy=${address} no_proxy= NO_PROXY=`
  try {
    expect(await type(`${env} sluice verify --data-dir ${cluster.dataDirectory}`)).toMatchObject({ code: 0 })
    await type(`${env} sluice doctor --data-dir ${cluster.dataDirectory}`)
    expect(connectionCount).toBe(0)
  } finally {
    proxy.close()
  }
})

test('a file gives the same messages however it is saved, and a binary file is rejected before anything is sent', async () => {
  const text = 'Zoë\n😀 two\n'
  writeFileSync(path.join(directory, 'utf16.txt'), `\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le')
  await respond('sluice produce saved --file utf16.txt')
  expect(await respond('sluice consume saved --no-follow')).toBe(text)

  writeFileSync(path.join(directory, 'latin1.txt'), 'fine\nZo\xeb\n', 'latin1')
  const rejected = await type('sluice produce unsaved --file latin1.txt')
  expect(rejected).toEqual({
    code: 1,
    out: '',
    errors: 'line 2: invalid UTF-8; if the input is Windows-1252 or Latin-1, add --encoding windows-1252\n',
  })
  expect((await type('sluice consume unsaved')).errors).toContain('topic unsaved does not exist')
})

test('an interrupted publish of a file continues with --resume, and stores every line once', async () => {
  const lines = Array.from({ length: 40_000 }, (_, i) => `line ${i}`)
  writeFileSync(path.join(directory, 'lines.txt'), lines.join('\n'))
  await respond('sluice topic create lines --partitions 3')
  const watcher = { consumer_id: await cluster.api.registerConsumer('lines'), topic_name: 'lines' }
  const command = 'exec sluice produce lines --file lines.txt --rate 8000'
  const stopBehind = async (flags: string, count: number, signal: NodeJS.Signals): Promise<Ended> => {
    const { child, ended } = begin(`${command} ${flags}`)
    await until(
      async () => Number((await cluster.api.must('GET', '/size', watcher))['size']) >= count,
      60_000,
      () => `there are no ${count} messages`,
    )
    child.kill(signal)
    return ended
  }
  expect((await stopBehind('', 5000, 'SIGKILL')).code).toBeNull()
  expect((await stopBehind('--resume', 12_000, 'SIGKILL')).code).toBeNull()
  const stopped = await stopBehind('--resume', 20_000, 'SIGINT')
  expect(stopped).toMatchObject({ code: 130, out: '' })
  expect(stopped.errors).toMatch(
    /^Stopped: \d+ messages are stored; run the same command with --resume to continue\.\n$/,
  )

  writeFileSync(path.join(directory, 'lines.txt'), ['changed', ...lines.slice(1)].join('\n'))
  expect((await type(`${command} --resume`)).errors).toContain('have changed. Nothing was sent')
  writeFileSync(path.join(directory, 'lines.txt'), lines.join('\n'))
  expect(await respond(`${command} --resume`)).toMatch(
    /^\d+ messages are stored in lines, after \d+ from an earlier run\.\n$/,
  )

  const stored = (await respond('sluice consume lines --no-follow')).trimEnd().split('\n')
  expect(stored.sort()).toEqual(lines.sort())
  expect((await type(`${command} --resume`)).errors).toContain('there is nothing to resume')
}, 240_000)

test.each([
  ['csv', '--csv --encoding windows-1252 --file records'],
  ['array', '--json-array < records'],
])('a killed %s import resumes, and stores every record once with its key and time', async (topic, flags) => {
  const records = Array.from({ length: 6000 }, (_, i) => ({
    id: `0${i}`,
    at: String(1.7e12 + i),
    note: 'Zoë\r\n;',
  }))
  const csv = ['id;at;note', ...records.map(({ id, at, note }) => `${id};${at};"${note}"`)].join('\r\n')
  writeFileSync(
    path.join(directory, 'records'),
    topic === 'csv' ? Buffer.from(csv, 'latin1') : JSON.stringify(records, null, 2),
  )
  await respond(`sluice topic create ${topic} --partitions 3`)
  const watcher = { consumer_id: await cluster.api.registerConsumer(topic), topic_name: topic }
  const command = `exec sluice produce ${topic} --key-field id --time-field at ${flags}`
  const { child, ended } = begin(`${command} --rate 200`)
  await until(
    async () => Number((await cluster.api.must('GET', '/size', watcher))['size']) >= 60,
    60_000,
    () => 'there are no 60 messages',
  )
  child.kill('SIGKILL')
  expect((await ended).code).toBeNull()
  expect((await type(`${command} --resume --key-field note`)).errors).toContain(
    'have changed. Nothing was sent',
  )
  expect(await respond(`${command} --resume`)).toContain('from an earlier run')

  const stored = await respond(`sluice consume ${topic} --no-follow --format '{key} {timestamp} {value}'`)
  expect(stored.trimEnd().split('\n').sort()).toEqual(
    records.map((record) => `${record.id} ${record.at} ${JSON.stringify(record)}`).sort(),
  )
})

test('a truncated array reports what was published, and resumes once it is complete', async () => {
  writeFileSync(path.join(directory, 'cut.json'), '[\n1.0,\n2e3,\n34')
  const command = 'sluice produce cut --json-array --key k'
  expect(await type(`${command} --file cut.json`)).toEqual({
    code: 1,
    out: '',
    errors: expect.stringMatching(/^line 4, element 3: .*\nThis run published nothing/),
  })
  expect(await type(`${command} < cut.json`)).toEqual({
    code: 1,
    out: '',
    errors: expect.stringMatching(/^line 4, element 3: .*\n2 messages are stored/),
  })
  await respond(`(cat cut.json; echo '5]') | ${command} --resume`)
  expect(await respond('sluice consume cut --no-follow')).toBe('1.0\n2e3\n345\n')
})

test('a CSV header that looks like data causes one warning', async () => {
  writeFileSync(path.join(directory, 'log.tsv'), '09:30:00\tINFO\n09:30:01\tWARN\n')
  const { errors } = await type('sluice produce headerless --csv --file log.tsv')
  expect(errors).toMatch(/^.*warning: line 1 is read as the header.*--columns\n$/)
})

test('without a flag, an array is published line by line with one warning', async () => {
  writeFileSync(path.join(directory, 'array.json'), '[\n1\n]\n')
  for (const input of ['--file', '<'])
    expect(await type(`sluice produce warned ${input} array.json`)).toEqual({
      code: 0,
      out: '3 messages are stored in warned.\n',
      errors: expect.stringMatching(/^.*warning: .*--json-array.*\n$/),
    })
  await respond('sluice produce warned --lines --file array.json')
})

test.each([
  ['--csv --json', 'cannot be used with'],
  ['--csv rows.csv', 'to read a file, use --file'],
  ['--columns a,b', 'need --csv'],
])('produce %s is rejected', async (flags, reason) => {
  expect(await type(`sluice produce rejected ${flags}`)).toEqual({
    code: 1,
    out: '',
    errors: expect.stringContaining(reason),
  })
})

test('consume stops at a count, at a time, or when its pipe closes, and leaves no registration', async () => {
  const consumers = async (): Promise<unknown> =>
    (await cluster.api.get('/health-checks?type=consumer')).body['health_checks']
  await respond('sluice produce times a b c')
  const before = await consumers()
  expect(await respond('sluice consume times --count 2')).toBe('a\nb\n')
  expect(await respond('sluice consume times | head -n 1')).toBe('a\n')
  const now = new Date().toISOString()
  await respond('sluice produce times d')
  expect(await respond(`sluice consume times --until ${now}`)).toBe('a\nb\nc\n')
  expect(await respond(`sluice consume times --from ${now} --no-follow`)).toBe('d\n')

  const { child, ended } = begin('exec sluice consume times --from latest')
  await until(
    async () => JSON.stringify(await consumers()) !== JSON.stringify(before),
    30_000,
    () => 'nobody reads',
  )
  child.kill('SIGINT')
  expect(await ended).toEqual({ code: 0, out: '', errors: '' })
  expect(await consumers()).toEqual(before)
})

test.each([
  ['past', 0],
  ['future', 3000],
])('--until a %s time prints every message although the cluster stalls', async (topic, aheadMs) => {
  const count = 30_000
  await respond(`seq 1 ${count} | sluice produce ${topic}`)
  const time = Date.now() + aheadMs
  const { child, ended } = begin(`exec sluice consume ${topic} --until ${new Date(time).toISOString()}`)
  await once(child.stdout!, 'data')
  const { pid } = cluster.processes().find(({ kind }) => kind !== 'postgres') ?? {
    pid: cluster.supervisorPid,
  }
  process.kill(pid, 'SIGSTOP')
  await delay(Math.max(time - Date.now(), 0) + 3500)
  process.kill(pid, 'SIGCONT')
  const { code, out } = await ended
  expect({ code, printed: out.split('\n').length - 1 }).toEqual({ code: 0, printed: count })
})

test('a group resumes at its position, and can be described, moved, paused and deleted', async () => {
  await respond('sluice produce jobs a b c d')
  expect(await respond('sluice consume jobs --group billing --count 2')).toBe('a\nb\n')
  expect(await respond('sluice consume jobs --group billing --count 1')).toBe('c\n')
  expect(await respond('sluice group list')).toMatch(
    /^group +topic +ack +state +members +lag +oldest +msg\/s +in-flight +backing-off +dead\nbilling +jobs +each +active +1\+ +1 +[\d.]+ s +\S+ +0 +0 +0\n$/,
  )
  expect(await respond('sluice topic list')).toMatch(
    / messages +size +msg\/s +groups +lag\n[^]*^jobs +\d+ +1 .*Z +4 +\d+ B +\S+ +1 +1$/m,
  )
  expect(await respond('sluice group describe billing')).toMatch(/\njobs\.1 +3 +4 +1 +active +20/)

  const rejected = await type('sluice group seek billing --to 1')
  expect(rejected).toMatchObject({ code: 1, errors: 'an offset refers to one partition: add --partition\n' })
  await respond('sluice group seek billing --to 1 --partition 1')
  expect(await respond('sluice consume jobs --group billing --count 1')).toBe('b\n')
  expect((await type('sluice consume jobs --group billing --count 1 --from earliest')).errors).toContain(
    'already has offsets in jobs',
  )

  await respond('sluice group pause billing')
  expect(await respond('sluice consume jobs --group billing --no-follow --ack-on-write')).toBe('')
  await respond('sluice group resume billing')
  expect(await respond('sluice consume jobs --group billing --no-follow >rest && cat rest')).toBe('c\nd\n')
  expect((await type('sluice group delete billing')).errors).toContain('pass --topic or --all-topics')
  expect(await type('sluice group delete billing --topic jobs')).toMatchObject({ code: 0 })
  expect(await type('sluice group describe billing')).toMatchObject({
    code: 1,
    errors: 'no topic has a group billing\n',
  })
})

test('consume joins with the settings of the group, and uses up no attempt of what it did not print', async () => {
  await respond('sluice produce letters a b c d e')
  const registration = { topic_name: 'letters', group: 'once', ack: 'each', deliveries_max: 2 }
  await cluster.api.must('POST', '/consumer/register', registration)
  for (const letter of 'abc')
    expect(await respond('sluice consume letters --group once --count 1')).toBe(`${letter}\n`)
  expect(await respond('sluice consume letters --group once --no-follow --ack-on-write')).toBe('d\ne\n')
})

test.each([
  ['consume piped --group workers | head -1', 'pass --count'],
  ['consume piped --group workers --no-follow', 'pass --count'],
  ['consume piped --ack-on-write', 'needs --group'],
  ['forward piped --to http://127.0.0.1:1/', 'pass --group'],
])('sluice %s fails before it joins a group', async (line, advice) => {
  await respond('sluice produce piped a b c')
  expect(await type(`sluice ${line}`)).toMatchObject({ out: '', errors: expect.stringContaining(advice) })
  expect(await respond('sluice group list')).not.toContain('piped')
})

test('consumers without a group are managed by id, and a cluster is benchmarked', async () => {
  await respond('sluice produce numbered one two three')
  const { body } = await cluster.api.post('/consumer/register', { topic_name: 'numbered' })
  const consumer = `${String(body['consumer_id'])} numbered`
  expect(await respond('sluice consumer list')).toContain(String(body['consumer_id']))
  expect(await respond(`sluice consumer describe ${consumer}`)).toMatch(/numbered\.1 +0 +3 +3/)
  expect(await respond(`sluice consumer seek ${consumer} --to latest`)).toMatch(/numbered\.1 +3/)
  await respond(`sluice consumer delete ${consumer}`)
  expect(await type(`sluice consumer describe ${consumer}`)).toMatchObject({ code: 1 })

  expect(JSON.parse(await respond('sluice bench --messages 2000 --json'))).toMatchObject({ messages: 2000 })
  expect(await respond('sluice topic list')).not.toContain('bench-')
})

describe('sluice job', () => {
  const TEXT = 'a\u001b[2J\n\u009b\u202e'
  const SHOWN = 'a\\u001b[2J\\u000a\\u009b\\u202e'
  let sluice: Sluice
  beforeAll(() => {
    sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
  })
  afterAll(() => sluice.close())

  test('shows jobs, results and keys with their control characters escaped', async () => {
    const { ids } = await sampleJobs(sluice, 'shown', TEXT)
    const [list, keys, status, result, json] = await Promise.all([
      respond('sluice job list shown'),
      respond('sluice job keys shown'),
      respond(`sluice job status shown ${ids.active}`),
      respond('sluice job result shown --dedup-key completed/1'),
      respond('sluice job list shown --state retrying --json'),
    ])
    const cells = (text: string) =>
      text
        .trimEnd()
        .split('\n')
        .map((line) => line.split(/ {2,}/))
    const progress = expect.stringContaining('"percent":40')
    const time = expect.stringMatching(/Z$/)
    expect(cells(list)).toEqual([
      [
        'id',
        'state',
        'attempts',
        'key',
        'dedup key',
        'worker',
        'published',
        'started',
        'finished',
        'retry at',
        'progress',
        'last error',
        'message',
      ],
      [
        ids.active,
        'active',
        '1',
        SHOWN,
        'active/1',
        SHOWN,
        time,
        time,
        '-',
        '-',
        progress,
        '-',
        'active value',
      ],
      [
        ids.retrying,
        'retrying',
        '1',
        SHOWN,
        'retrying/1',
        SHOWN,
        time,
        time,
        '-',
        time,
        '-',
        SHOWN,
        'retrying value',
      ],
      [
        ids.failed,
        'failed',
        '1',
        SHOWN,
        'failed/1',
        SHOWN,
        time,
        time,
        time,
        '-',
        '-',
        SHOWN,
        'failed value',
      ],
    ])
    expect(cells(keys)[1]!.slice(0, 2)).toEqual([SHOWN, 'shown.1'])
    expect(cells(status)).toContainEqual(['progress', progress])
    expect(JSON.parse(result)).toEqual({ text: TEXT })
    expect(JSON.parse(json)).toMatchObject({ jobs: [{ job_id: ids.retrying, error: TEXT }], has_more: false })
    expect(list + keys + status + result + json).not.toMatch(/[^\P{C}\n]/u)
  })

  test('counts jobs, and lists, retries and cancels those of a key', async () => {
    const { ids } = await sampleJobs(sluice, 'keyed', 'acme')
    expect(await respond('sluice job count keyed')).toMatch(/^state +jobs\ndelayed +0\nwaiting +1\n/)
    expect(await respond('sluice job retry-all keyed --key acme')).toBe('Retried 2 jobs.\n')
    expect(await type('sluice job cancel-all keyed --key acme')).toMatchObject({
      code: 4,
      out: 'Cancelled 3 jobs.\n',
    })
    const listed = await respond('sluice job list keyed --state cancelled --key acme --order newest --json')
    expect(JSON.parse(listed)).toMatchObject({
      jobs: [ids.waiting, ids.failed, ids.retrying].map((job_id) => ({ job_id })),
    })
  })

  test('exits with 0 only if the job is in the state that was asked for', async () => {
    const { ids, stateOf } = await sampleJobs(sluice, 'coded', TEXT)
    for (const [command, code, reason] of [
      ['status coded nonsense', 1, 'nonsense'],
      [`cancel coded ${ids.waiting} --dedup-key x`, 1, 'either a job id or --dedup-key'],
      [`cancel coded ${ids.waiting} --group others`, 1, 'others'],
      [`result coded ${ids.failed}`, 2, `has failed: ${SHOWN}`],
      [`retry coded ${ids.waiting}`, 2, 'is still waiting'],
      ['status coded --dedup-key absent', 3, 'does not exist'],
      [`result coded ${ids.waiting} --timeout 0s`, 4, 'is still waiting'],
      [`cancel coded ${ids.active} --timeout 0s`, 4, 'is still cancelling'],
    ] as const)
      expect({ command, ...(await type(`sluice job ${command}`)) }).toMatchObject({
        command,
        code,
        errors: expect.stringContaining(reason),
      })
    await respond(`sluice job retry coded ${ids.failed}`)
    expect(await stateOf('failed')).toBe('waiting')
  })

  test.each([
    ['nack', 0, 'cancelled'],
    ['ack', 2, 'completed'],
  ] as const)('cancel waits for an active job, and after its %s exits with %i', async (verb, code, state) => {
    const { ids, stateOf, settleActive } = await sampleJobs(sluice, `raced-${verb}`, TEXT)
    const cancelling = type(`sluice job cancel raced-${verb} ${ids.active} --json`)
    await until(async () => (await stateOf('active')) === 'cancelling', 30_000)
    await settleActive(verb)
    const ended = await cancelling
    expect([ended.code, JSON.parse(ended.out)]).toMatchObject([code, { job_id: ids.active, state }])
  })

  test('job reschedule and job promote move a delayed job by its printed id', async () => {
    await sluice.createTopic('moved')
    await sluice.request('POST', '/consumer/register', { topic: 'moved', group: 'workers', ack: 'each' })
    const id = (await type('sluice produce moved a --delay 1h --print-ids')).out.trim()
    const job = sluice.job({ topic: 'moved', id })
    await type(`sluice job reschedule moved ${id} --delay 3h`)
    expect((await job.status()).deliverAt).toBeGreaterThan(Date.now() + 7_200_000)
    expect((await type(`sluice job promote moved ${id}`)).out).toBe(`Job ${id} is due now.\n`)
    await eventually(async () => expect(await job.status()).toMatchObject({ state: 'waiting' }), 30_000)
    expect((await type(`sluice job promote moved ${id}`)).errors).toContain('is not delayed')
  })

  test('produce and schedule set say when a job expires', async () => {
    await sampleJobs(sluice, 'expiring', TEXT)
    const { out } = await type(`set -e
      sluice produce expiring a --expires-in 5m --print-ids
      sluice produce expiring b --expires-at 2040-01-01T00:00:00Z --print-ids
      sluice schedule set expiring poll tick --every 1h --expires-in 10s`)
    const ids = out.split('\n').slice(0, 2)
    const [a, b] = await Promise.all(ids.map((id) => sluice.job({ topic: 'expiring', id }).status()))
    expect([a!.expiresAt, b!.expiresAt]).toEqual([a!.publishedAt! + 300_000, Date.UTC(2040, 0)])
    expect(await sluice.schedules('expiring')).toMatchObject([{ expiresInMs: 10_000 }])
  })

  test("produce and schedule set take a job's options, and an edit keeps the others", async () => {
    const { out } = await type(`set -e
      sluice produce own a --delay 1h --priority -2 --max-deliveries 3 --retry-jitter off
      sluice schedule set own poll tick --every 2h --priority 4 --max-deliveries 2 --retry-delay 5s
      sluice schedule set own poll --priority 0 --clear max-deliveries
      sluice schedule show own poll`)
    expect(out).toMatch(/retry delay +5000ms/)
    expect(out).not.toMatch(/priority|max deliveries/)
    expect((await sluice.request('GET', '/topics/own/scheduled'))['messages']).toMatchObject([
      { priority: -2, max_deliveries: 3, retry_jitter: false },
      { retry_delay_ms: 5000 },
    ])
  })

  test('produce --print-ids prints only job ids, also for duplicates and delayed messages', async () => {
    const { ids } = await sampleJobs(sluice, 'printed', TEXT)
    const { out, errors } = await type(`set -e
      sluice produce printed a b --print-ids
      sluice produce printed c --dedup-key later --delay 1h --print-ids
      sluice produce printed d --dedup-key completed/1 --key '${TEXT}' --print-ids`)
    const printed = out.trimEnd().split('\n')
    const jobs = await Promise.all(printed.map((id) => sluice.job({ topic: 'printed', id }).status()))
    expect(jobs.map(({ state }) => state)).toEqual(['waiting', 'waiting', 'delayed', 'completed'])
    expect(printed.at(-1)).toBe(ids.completed)
    expect(errors).toContain('2 messages are stored in printed.')
  })
})
