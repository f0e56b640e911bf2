import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals'
import { until } from '@sluice/foundation/testing'
import { makeCertificate } from '../../src/harness/certificate-files.js'
import type { Host } from '../../src/harness/network/host.js'
import type { HostProcess } from '../../src/harness/network/host-process.js'
import {
  copyToken,
  cutPower,
  documented,
  GUIDE,
  MachineSite,
  printed,
  start,
  WAIT_MS,
} from './machine-site.js'

// The tests follow one cluster through its life, so each needs the earlier ones.
jest.setTimeout(300_000)

const TOPICS = ['http', 'kafka']
const ROOT_USER = { user: 'root', cwd: '/home/user' }

let site: MachineSite
let one: Host, two: Host, three: Host, four: Host, client: Host
let key: string
let load: HostProcess

const startCommand = ({ address }: Host): string => documented('sluice start --address ' + address)
const untilFaultTolerant = (host: Host): Promise<string> => host.run(documented('sluice health'))
const acknowledged = (topic: string): number => load.stdout.split(`${topic} acknowledged`).length - 1
const kcat = ({ address }: Host): string =>
  `kcat -b ${address} -X security.protocol=SASL_SSL -X ssl.ca.location=ca.pem -X sasl.mechanism=PLAIN -X sasl.username=app -X sasl.password=${key}`

async function untilMoreAcknowledged(): Promise<void> {
  const before = TOPICS.map(acknowledged)
  await until(
    () => TOPICS.every((topic, i) => acknowledged(topic) > before[i]! + 200),
    WAIT_MS,
    () => load.output.slice(-2000),
  )
}

/** Returns the numbers of the messages, and -1 for a damaged message. */
function numbersIn(output: string): number[] {
  return output
    .trimEnd()
    .split('\n')
    .map((line) => (/^\d+ x+$/.test(line) && line.length === 1500 ? Number.parseInt(line) : -1))
}

const sent = (topic: string): number[] => Array.from({ length: acknowledged(topic) }, (_, i) => i)

async function brokersOf(host: Host): Promise<string[]> {
  const { brokers } = JSON.parse(await host.run('sluice broker list --json')) as {
    brokers: { host: string }[]
  }
  return brokers.map((broker) => broker.host).sort()
}

beforeAll(async () => {
  site = await MachineSite.create()
  one = await site.addHost(1)
  two = await site.addHost(2)
  three = await site.addHost(3)
  four = await site.addHost(4)
  client = await site.addHost(9)
}, 600_000)
afterAll(() => site.network.close())

test('the first machine prints the join command, and keeps its secrets private', async () => {
  const { output } = await start(one, startCommand(one))
  expect(output.replace('<its address>', two.address)).toContain(startCommand(two))
  expect(output).toContain('does not tolerate the loss of a machine')
  const files = '.sluice/{admin.key,cluster.secret,join-token,ca.key,machine.pem}'
  expect(await one.run(`stat -c %a ${files}`)).toBe('600\n'.repeat(5))
  const visible = output + (await one.run('ps axeww; cat .sluice/logs/*'))
  const secrets = (await one.run(`cat ${files}`)).trim().split('\n')
  expect(secrets.filter((secret) => visible.includes(secret))).toEqual([])
  for (const topic of TOPICS) await one.run(`sluice topic create ${topic} --partitions 1`)
  for (const host of [two, three]) copyToken(one, host)
  writeFileSync(client.path('/home/user/ca.pem'), await one.run('cat .sluice/ca.pem'))
})

test('a join that cannot work changes nothing on either side', async () => {
  await expect(three.run(startCommand(two))).rejects.toThrow('127.77.0.2 is not an address of this machine')
  await expect(two.run(`${startCommand(two)} --join ${four.address}`)).rejects.toThrow(
    'Cannot join 127.77.0.4',
  )
  await expect(two.run(`${startCommand(two)} --address 127.0.0.1`)).rejects.toThrow(
    '127.77.0.1 cannot connect to this machine at 127.0.0.1:7001',
  )
  await expect(two.run(`${startCommand(two)} --join ${one.address}:8080`)).rejects.toThrow(
    'Omit the client port',
  )
  expect([two, three].filter((host) => existsSync(host.path('/home/user/.sluice')))).toEqual([])
  expect(await brokersOf(one)).toEqual([one.address])
})

test('two machines join at once, although one is killed while it joins', async () => {
  await start(three, startCommand(three), { text: 'broker ready' })
  await cutPower(three)
  await Promise.all([two, three].map((host) => start(host, startCommand(host))))
  await untilFaultTolerant(three)
  expect(await brokersOf(two)).toEqual([one.address, two.address, three.address])
  expect(await two.run('sluice status')).toMatch(/tolerates the loss of any one machine[^]*--join 127.77.0.2/)
  key = (await three.run(`${documented('sluice key create')}; cat app.key`)).trim()
})

test('every port rejects a client without credentials, or without TLS', async () => {
  const urls = `127.77.0.{1,2,3}:{8080/topics,7101/brokers,7201/overview,7001/peers,7001/reach}`
  const script = 'for (const url of process.argv.slice(1)) console.log((await fetch(url)).status)'
  const statuses = (scheme: string): Promise<string> =>
    client.run(`NODE_EXTRA_CA_CERTS=ca.pem node --input-type=module -e '${script}' ${scheme}://${urls}`)
  expect(await statuses('https')).toBe('401\n'.repeat(15))
  expect(await statuses('http')).toBe('400\n'.repeat(15))
  for (const protocol of ['SSL', 'SASL_PLAINTEXT'])
    await expect(client.run(`${kcat(two).replace('SASL_SSL', protocol)} -L -m 1`)).rejects.toThrow(
      'Failed to acquire metadata',
    )
  expect(await client.run(`${kcat(two)} -L`)).toContain(`at ${three.address}:9092`)
})

test('a fourth machine replaces the first under load, and no message is lost, repeated or reordered', async () => {
  load = client.spawn('node /opt/repository/e2e/dist/drills/machine-load.js 127.77.0.{1,2,3}', {
    env: { SLUICE_KEY: key },
  })
  await untilMoreAcknowledged()
  await one.destroy()
  await untilMoreAcknowledged()

  one = await site.addHost(1)
  for (const host of [one, four]) copyToken(two, host)
  await expect(one.run(startCommand(one))).rejects.toThrow(
    /would create a separate cluster.*the --join command that "sluice status" prints/,
  )
  await expect(one.run(`${startCommand(four)} --address ${one.address}`)).rejects.toThrow(
    documented('sluice broker remove'),
  )

  const mistake = await start(two, `sluice broker remove ${three.address} --force`, {
    text: 'no live majority',
  })
  mistake.kill('SIGINT')
  await mistake.ended
  await two.run(documented('sluice broker remove'))
  await start(four, startCommand(four))
  await untilFaultTolerant(four)
  await untilMoreAcknowledged()
  load.stdin.end()
  expect((await load.ended).code).toBe(0)
  expect(await brokersOf(four)).toEqual([two.address, three.address, four.address])
  for (const topic of TOPICS)
    expect(numbersIn(await client.run(`${kcat(four)} -C -e -q -t ${topic}`))).toEqual(sent(topic))
})

test('the commands for operators work on a machine, or name the remedy', async () => {
  expect(await four.run('sluice verify --data-dir ~/.sluice', { cwd: '/tmp' })).toMatch(
    /http\.1 .* 2, 3, 4 +same/,
  )
  expect(await four.run('sluice sql --broker 4 "SELECT name FROM topics"')).toContain('kafka')
  const { output } = await four.spawn('sluice doctor').ended
  expect(output).toMatch(/peers +ok +3 brokers responded\nclusters +ok.*\nkafka +ok/)
  await expect(four.run('sluice recover plan')).rejects.toThrow('name every surviving broker with --broker')
  await expect(four.run('sluice recover plan --broker 127.77.0.{2,3,4}:7001')).rejects.toThrow(
    'no broker is lost',
  )
  await expect(four.run('sluice broker --port 7002')).rejects.toThrow('use the join command')
  await four.run(documented('sluice backup'))
})

test('without a quorum, a join and a removal fail and name the remedy', async () => {
  await Promise.all([three, four].map(cutPower))
  const remedy = /quorum.*Restart the missing.*sluice recover plan/
  await expect(one.run(`${startCommand(four)} --address ${one.address}`)).rejects.toThrow(remedy)
  expect(existsSync(one.path('/home/user/.sluice'))).toBe(false)
  await expect(two.run(`sluice broker remove ${three.address}`)).rejects.toThrow(remedy)
})

test('after a power failure, machines restart one by one, with or without flags, also at a new address', async () => {
  await cutPower(two)
  // The start timeout must not apply while it waits. The machine in --join no longer exists.
  await two.run('rm join-token')
  const first = await start(two, startCommand(two), {
    text: 'PostgreSQL ready',
    env: { SLUICE_START_TIMEOUT_MS: '1000' },
  })
  await start(four, 'sluice start')
  await printed(first, 'does not tolerate the loss of a machine')
  await start(three, 'sluice start --address machine-3:7002')
  await untilFaultTolerant(three)
  expect(numbersIn(await four.run('sluice consume http --no-follow'))).toEqual(sent('http'))
})

test("a machine with the systemd unit's command joins at the address of the removed one, and is retired", async () => {
  const unit = '/etc/systemd/system/sluice.service'
  await one.run('mkdir -p /etc/sluice /etc/systemd/system; rm -f /etc/{g,}shadow', ROOT_USER)
  const settings = GUIDE.find(({ language }) => language === 'ini')!.text
  writeFileSync(
    one.path('/etc/sluice/sluice.env'),
    settings.replace(one.address, four.address).replace(two.address, one.address),
  )
  const install = [documented('useradd'), documented('install --owner'), documented('install --mode')].join(
    '\n',
  )
  await one.run(install.replace('$(npm root --global)', '/opt/global/lib/node_modules'), ROOT_USER)
  expect(await one.run(`systemd-analyze verify ${unit} 2>&1`, ROOT_USER)).toBe('')
  await one.run('install -d -o sluice -m 700 /var/lib/sluice', ROOT_USER)
  const value = (name: string): string =>
    new RegExp(`^${name}=(.*)`, 'm').exec(readFileSync(one.path(unit), 'utf8'))![1]!
  const options = { user: value('User'), cwd: value('WorkingDirectory') }
  const service = await start(
    one,
    `bash -ac '. ${value('EnvironmentFile')}; exec ${value('ExecStart')}'`,
    options,
  )
  expect(service.output).toContain('joined the cluster as broker 5')
  await one.run('sluice stop --data-dir /var/lib/sluice', options)
  expect((await service.ended).code).toBe(0)

  const retired = await start(one, 'sluice start --data-dir .', options)
  await one.run('sluice broker remove 5 --data-dir .', options)
  const output = expect.stringContaining('broker 5 was removed from the cluster')
  expect(await retired.ended).toMatchObject({ code: Number(value('RestartPreventExitStatus')), output })
  for (const [command, code] of Object.entries({ start: 78, status: 1, doctor: 1 }))
    expect(await one.spawn(`sluice ${command} --data-dir .`, options).ended).toMatchObject({ code, output })
})

test("a restored backup grows to three machines, with the user's own certificates", async () => {
  await Promise.all([two, three, four].map(cutPower))
  cpSync(four.path('/home/user/cluster-backup'), one.path('/home/user/cluster-backup'), { recursive: true })
  const hosts = [one, two, three]
  const files = await makeCertificate(client.path('/tmp'), 'machines', {
    addresses: hosts.map(({ address }) => address),
  })
  for (const host of hosts) {
    for (const name of ['cert', 'key', 'ca'] as const)
      cpSync(files[name], host.path(`/home/user/${name}.pem`))
    writeFileSync(
      host.path('/home/user/.env'),
      'SLUICE_TLS_CERT_FILE=cert.pem\nSLUICE_TLS_KEY_FILE=key.pem\nSLUICE_TLS_CA_FILE=ca.pem\n',
    )
    await host.run('chown -R user .', ROOT_USER)
  }
  await one.run(documented('sluice restore'))
  await start(one, startCommand(one))

  copyToken(one, two)
  await expect(two.run(startCommand(two))).rejects.toThrow('but the join token is for cluster')
  await two.run('rm -r .sluice')
  await three.run('rm -r .sluice')
  await expect(three.run(startCommand(three))).rejects.toThrow('127.77.0.1 belongs to cluster')
  copyToken(one, three)
  await Promise.all([two, three].map((host) => start(host, startCommand(host))))
  await untilFaultTolerant(two)
  const read = `sluice consume kafka --no-follow --url https://${three.address}:8080`
  expect(numbersIn(await two.run(read, { env: { SLUICE_KEY: key } }))).toEqual(sent('kafka'))
})

test('the admin key is rotated with the documented rolling restart, and every machine accepts a key throughout', async () => {
  const hosts = [one, two, three]
  const oldKey = (await one.run('cat .sluice/admin.key')).trim()
  const newKey = 'n'.repeat(32)
  const accepting = async (SLUICE_KEY: string): Promise<boolean[]> => {
    const script = `for (const host of process.argv.slice(1)) console.log((await fetch("https://" + host + ":8080/topics", { headers: { authorization: "Bearer " + process.env.SLUICE_KEY } })).ok)`
    const env = { SLUICE_KEY, NODE_EXTRA_CA_CERTS: 'ca.pem' }
    const output = await one.run(`node --input-type=module -e '${script}' 127.77.0.{1,2,3}`, { env })
    return output
      .trim()
      .split('\n')
      .map((line) => line === 'true')
  }
  const restart = async (host: Host, keys: string): Promise<void> => {
    const { brokers } = JSON.parse(await host.run('sluice broker list --json')) as {
      brokers: { host: string; broker_id: number }[]
    }
    const id = ` ${brokers.find((broker) => broker.host === host.address)!.broker_id} `
    await host.run(`echo ${keys} > .sluice/admin.key`)
    await host.run(`${documented('sluice broker maintenance 1 --wait').replace(' 1 ', id)} && sluice stop`)
    await start(host, 'sluice start')
    await host.run(documented('sluice broker maintenance 1 --off').replace(' 1 ', id))
    await untilFaultTolerant(host)
  }
  for (const host of hosts) {
    await restart(host, `${newKey},${oldKey}`)
    expect(await accepting(oldKey)).toEqual([true, true, true])
  }
  await restart(one, newKey)
  expect(await accepting(newKey)).toEqual([true, true, true])
  expect(await accepting(oldKey)).toEqual([false, true, true])
  expect(await one.run('sluice feature-level')).toMatch(/^The feature level is \d+/)
})
