import { at, request } from '../api.js'
import { Allowed } from '../permissions.js'
import type { KafkaGroup } from '../responses.js'
import { MoveGroup } from '../settings/move-group.js'
import { count } from '../text.js'
import { Action } from './action.js'
import { Fold } from './fold.js'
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
  {
    name: 'Lag',
    isNumber: true,
    cell: ({ lag, lag_max: max }) => (max === undefined ? count(lag) : `up to ${count(max)}`),
  },
]

/** Shows the members, offsets and lag of a Kafka group, and moves or deletes one that has no members. */
export function KafkaGroupSection({
  group,
  onDone,
}: {
  readonly group: KafkaGroup
  readonly onDone: () => void
}) {
  const isEmpty = group.members.length === 0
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
          {isEmpty && (
            <Allowed to="seekKafkaGroup" topic={topic}>
              <div class="panels">
                <Fold kind="panel" summary="Move the Kafka group to an offset or time">
                  <MoveGroup group={group.group} topic={{ topic, partitions }} onDone={onDone} />
                </Fold>
              </div>
            </Allowed>
          )}
        </section>
      ))}
      {isEmpty ? (
        <Allowed to="deleteKafkaGroup">
          <Delete name={group.group} />
        </Allowed>
      ) : (
        <p>To move or delete this group, stop its consumers first.</p>
      )}
    </section>
  )
}

function Delete({ name }: { readonly name: string }) {
  return (
    <Action
      label="Delete Kafka group"
      isDangerous
      question={
        <p>
          Delete the Kafka group <strong>{name}</strong> and its offsets in all topics? This cannot be undone.
        </p>
      }
      run={async () => {
        const { message } = await request<{ readonly message: string }>('DELETE', at('kafka-groups', name))
        location.hash = '#/groups'
        return message
      }}
    />
  )
}
