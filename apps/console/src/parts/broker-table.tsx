import { request } from '../api.js'
import { useMay } from '../permissions.js'
import type { Broker } from '../responses.js'
import { bytes, count } from '../text.js'
import { Action } from './action.js'
import { type Column, Table } from './table.js'

interface BrokerTableParts {
  readonly caption: string
  readonly brokers: readonly Broker[]
  readonly onChange: () => void
}

export function BrokerTable({ caption, brokers, onChange }: BrokerTableParts) {
  const may = useMay()
  return (
    <Table
      caption={caption}
      columns={may('setMaintenance') ? [...COLUMNS, maintenanceColumn(onChange)] : COLUMNS}
      rows={brokers}
      keyOf={({ broker_id }) => broker_id}
      isAlarm={(broker) => !isAlive(broker) || broker.flush_stall !== undefined}
      nothing="No brokers."
    />
  )
}

/** A broker is marked as dead only after minutes of silence, so this also requires that it has just responded. */
export function isAlive({ status, version }: Broker): boolean {
  return status === 'alive' && version !== null
}

function stateOf(broker: Broker): string {
  if (isAlive(broker)) return broker.state
  const failure = broker.status === 'dead' ? 'dead' : 'not responding'
  return broker.state === 'active' ? failure : `${failure}, ${broker.state}`
}

const COLUMNS: readonly Column<Broker>[] = [
  { name: 'Broker', cell: ({ broker_id: id }) => <a href={`#/brokers/${id}`}>Broker {id}</a> },
  { name: 'State', cell: stateOf },
  { name: 'Address', cell: ({ host, port }) => `${host}:${port}` },
  { name: 'Rack', cell: ({ rack }) => rack || '–' },
  { name: 'Partitions led', isNumber: true, cell: ({ leads }) => count(leads) },
  { name: 'Replicas', isNumber: true, cell: ({ replicas }) => count(replicas) },
  { name: 'Replica lag', isNumber: true, cell: ({ lag }) => count(lag) },
  { name: 'Disk free', isNumber: true, cell: ({ disk }) => (disk === null ? '–' : bytes(disk.free_bytes)) },
  { name: 'Version', cell: ({ version }) => version ?? '–' },
]

function maintenanceColumn(reload: () => void): Column<Broker> {
  return {
    name: 'Maintenance',
    cell: ({ broker_id: id, state }) => {
      const isOn = state === 'maintenance'
      return (
        <Action
          label={isOn ? 'Disable' : 'Enable'}
          question={
            <p>
              {isOn
                ? `Take broker ${id} out of maintenance mode? It can then lead partitions again.`
                : `Put broker ${id} in maintenance mode? It transfers leadership of its partitions to other brokers and receives no new replicas. You can then stop it.`}
            </p>
          }
          run={async () => {
            const { message } = await request<{ readonly message: string }>(
              'POST',
              `broker/${id}/maintenance`,
              {
                enabled: !isOn,
              },
            )
            reload()
            return message
          }}
        />
      )
    },
  }
}
