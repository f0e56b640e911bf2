import { execFile } from 'node:child_process'
import { mkdir, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { promisify } from 'node:util'
import { freePort } from '@sluice/e2e'
import type { Closers } from '@sluice/foundation'
import { findProgram, foldersOf } from './find-program.js'
import { checkListens, ServerProcess } from './server-process.js'
import { temporaryFolder } from './temporary-folder.js'

interface Programs {
  readonly server: string
  readonly control: string
  /** The Erlang port mapper daemon (epmd), through which the nodes find each other. */
  readonly portMapper: string
}

/** Debian's wrappers on PATH switch to the rabbitmq user. The programs in this folder run as the current user. */
const DEBIAN_FOLDER = '/usr/lib/rabbitmq/bin'
const DEBIAN_WRAPPERS = ['/usr/sbin', '/sbin']

export function rabbitmqPrograms(): Programs {
  const folders = foldersOf(process.env['PATH'])
  const own = [...folders.filter((folder) => !DEBIAN_WRAPPERS.includes(folder)), DEBIAN_FOLDER]
  return {
    server: findProgram('rabbitmq-server', own),
    control: findProgram('rabbitmqctl', own, 'rabbitmq-server'),
    portMapper: findProgram('epmd', [...folders, '/usr/bin'], 'erlang-base'),
  }
}

/** Starts one node per port in turn, and returns their process IDs. The other nodes join the first. */
export async function startRabbitmqNodes(
  ports: readonly number[],
  connect: (port: number) => Promise<unknown>,
  closers: Closers,
  signal: AbortSignal,
): Promise<number[]> {
  const { server, control, portMapper } = rabbitmqPrograms()
  const folder = await temporaryFolder('rabbitmq', closers)
  const mapperPort = await freePort()
  const common: NodeJS.ProcessEnv = {
    PATH: process.env['PATH'],
    // Erlang reads the nodes' shared cookie from the home folder.
    HOME: folder,
    LANG: 'C.UTF-8',
    ERL_EPMD_PORT: String(mapperPort),
    ERL_EPMD_ADDRESS: '127.0.0.1',
    RABBITMQ_CONF_ENV_FILE: path.join(folder, 'environment'),
    RABBITMQ_ENABLED_PLUGINS_FILE: path.join(folder, 'plugins'),
  }
  await writeFile(path.join(folder, '.erlang.cookie'), 'loadtest', { mode: 0o400 })
  await writeFile(path.join(folder, 'environment'), '')
  await writeFile(path.join(folder, 'plugins'), '[].')
  // Start epmd here. Otherwise the first node starts one that outlives it.
  const mapper = new ServerProcess(portMapper, ['-address', '127.0.0.1', '-port', String(mapperPort)], common)
  closers.add('epmd', () => mapper.stop())
  await mapper.ready(() => checkListens(mapperPort), signal)
  const pids: number[] = []
  for (const [index, port] of ports.entries()) {
    const own = path.join(folder, String(index))
    await mkdir(own)
    const joins = index === 0 ? '' : `cluster_formation.classic_config.nodes.1 = ${nodeName(0)}\n`
    await writeFile(path.join(own, 'rabbitmq.conf'), `listeners.tcp.1 = 127.0.0.1:${port}\n${joins}`)
    const node = new ServerProcess(server, [], {
      ...common,
      RABBITMQ_NODENAME: nodeName(index),
      RABBITMQ_DIST_PORT: String(await freePort()),
      RABBITMQ_CONFIG_FILE: path.join(own, 'rabbitmq.conf'),
      RABBITMQ_MNESIA_BASE: path.join(own, 'data'),
      RABBITMQ_LOG_BASE: path.join(own, 'log'),
      RABBITMQ_PID_FILE: path.join(own, 'pid'),
      // This makes the script exec the server instead of waiting for it, so that the server can be stopped directly.
      RABBITMQ_ALLOW_INPUT: '1',
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '-noinput -kernel inet_dist_use_interface {127,0,0,1}',
    })
    closers.add(nodeName(index), () => node.stop())
    await node.ready(() => connect(port), signal)
    pids.push(node.pid)
  }
  // A node that failed to join would run alone, and its queues would have only one replica.
  const wait = ['-n', nodeName(0), 'await_online_nodes', String(ports.length), '--timeout', '30']
  await promisify(execFile)(control, wait, { env: common, signal })
  return pids
}

function nodeName(index: number): string {
  return `node${index}@localhost`
}
