/** Generates the limits reference from the broker's catalogue of limits, with the default settings. */
import { readBrokerConfig } from '../../libs/broker/dist/config.js'
import { LIMITS } from '../../libs/broker/dist/limits/catalogue.js'
import { maximumOf } from '../../libs/broker/dist/limits/limit.js'
import { DEFAULT_SETTINGS } from '../../libs/metadata/dist/index.js'
import { KAFKA_BUDGETS } from './limits/kafka-budgets.js'
import { PROCESS_LIMITS } from './limits/process-limits.js'
import { QUEUED_REQUESTS } from './limits/queued-requests.js'
import { RESPONSE_BUDGETS } from './limits/response-budgets.js'

const DEFAULTS = {
  config: readBrokerConfig({ BROKER_DATA_DIR: '.', BROKER_DATABASE_URL: 'postgres://localhost/sluice' }),
  cluster: DEFAULT_SETTINGS,
}
const HEADER = ['| what | limit | removed by | at the limit | metric |', '| --- | --- | --- | --- | --- |']
const INTRODUCTION = `# Limits

This page lists everything that accumulates in a cluster. Where a limit names a [setting](settings.md), the number is its default.
The sizes of messages and requests are under [Request limits](settings.md#request-limits) and [Kafka requests](#kafka-requests).
The [outbox](../guides/outbox.md) and [inbox](../guides/inbox.md) guides describe the tables in your application's database.

A metric such as \`limit="partitions"\` is a label of the brokers' [metrics](metrics.md) \`sluice_limit_used\` and
\`sluice_limit_max\`. The console, \`sluice health\` and the alerts warn when one of these limits is more than 80% used. Windows and
caches have no such label, because they are normally full.

The metadata leader enforces and reports the limits of the cluster, so give all brokers the same settings. A cluster that already
exceeds a limit keeps working, and only further growth is rejected.`

/** The text that follows a section's table. */
const NOTES = {
  'Kafka groups': `The limits on a coordinator's groups and bytes apply to each access key or token subject, and are called its _share_.
To bound the total, a key's own use plus two thirds of all other keys' use must also stay within twice the limit. A key therefore has its
full share until the others together use one and a half shares, and the total stays near three shares at most. For example, if the other keys
have 24,000 groups in a coordinator, a key has room for 4,000.

If a group's name and protocol type together exceed 128 bytes, each further byte counts as six bytes of the share.`,
  'Kafka transactions': `A key's limits on transactional ids, and on open transactions per partition, shrink when other keys use much of theirs.
The formula is the same as for the shares of [Kafka groups](#kafka-groups).`,
}

export default async function generate() {
  const sections = Object.entries(LIMITS).map(([heading, limits]) =>
    [
      `## ${heading}`,
      '',
      ...HEADER,
      ...limits.map(row),
      ...(heading in NOTES ? ['', NOTES[heading]] : []),
    ].join('\n'),
  )
  return {
    'docs/reference/limits.md': [
      INTRODUCTION,
      ...sections,
      PROCESS_LIMITS,
      QUEUED_REQUESTS,
      RESPONSE_BUDGETS,
      ...KAFKA_BUDGETS,
    ].join('\n\n'),
  }
}

function row(limit) {
  const { what, setting, removedBy, atLimit, meter } = limit
  const bound = setting === undefined ? amount(limit) : `${amount(limit)} (\`${setting}\`)`
  const metric = meter === undefined ? limit.metric : `limit="${meter.name}"`
  return `| ${what} | ${bound} | ${removedBy} | ${atLimit} | ${metric === undefined ? 'none' : `\`${metric}\``} |`
}

function amount({ max, unit }) {
  if (typeof max === 'string') return max
  const value = maximumOf(max, DEFAULTS)
  if (unit !== 'bytes') return value.toLocaleString('en-US')
  return value >= 2 ** 30 ? `${value / 2 ** 30} GiB` : `${value / 2 ** 20} MiB`
}
