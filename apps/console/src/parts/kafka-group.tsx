import { at } from '../api.js'
import type { KafkaGroup } from '../responses.js'
import { count } from '../text.js'
import { type Column, Table } from './table.js'

const MEMBERS: readonly Column<KafkaGroup['members'][number]>[] = [
  { name: 'Member', cell: ({ member }) => member },
  { name: 'Client id', cell: ({ client_id }) => client_id },
  { name: 'Host', cell: ({ client_host }) => client_host },
  { name: 'Assigned partitions', cell: ({ partitions }) => partitions.join(', ') },
]

const POSITIONS: readonly Column<KafkaGroup['topics'][number]['partitions'][number]>[] = [
  { name: 'Partition', cell: ({ partition }) => partition },
  { name: 'Kafka index', isNumber: true, cell: ({ index }) => index },
  { name: 'Committed offset', isNumber: true, cell: ({ cursor }) => count(cursor) },
  { name: 'End offset', isNumber: true, cell: ({ end }) => count(end) },
  { name: 'Lag', isNumber: true, cell: ({ lag }) => count(lag) },
]

/** Shows the members, offsets and lag of a Kafka group. */
export function KafkaGroupSection({ group }: { readonly group: KafkaGroup }) {
  return (
    <section>
      <h2>Kafka group: {group.state}</h2>
      <Table
        caption="Members"
        columns={MEMBERS}
        rows={group.members}
        keyOf={({ member }) => member}
        nothing="No members."
      />
      {group.topics.map(({ topic, lag, partitions }) => (
        <section key={topic}>
          <h3>
            <a href={`#/${at('topics', topic)}`}>{topic}</a>: lag {count(lag)}
          </h3>
          <Table
            caption={`Kafka offsets in ${topic}`}
            columns={POSITIONS}
            rows={partitions}
            keyOf={({ partition }) => partition}
            nothing="No partitions."
          />
        </section>
      ))}
    </section>
  )
}
