import { required } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Success } from '../definition/response.js'
import { nonEmptyString } from '../definition/value-types.js'
import { transactionFields } from './shared/transaction.js'

const { transactional_id, producer_id, producer_epoch } = transactionFields

export const freeTransactionalId = defineOperation({
  method: 'POST',
  path: '/transactions/free',
  servedBy: 'read-manager',
  scopes: ['admin:*'],
  retry: 'none',
  tag: 'Producers',
  summary: 'Free a transactional id',
  description:
    'Deletes a transactional id that has no unfinished transaction, so that another access key can use it. Its producer must be restarted, and a Flink job cannot resume from a checkpoint that contains the id.',
  request: validated(
    { body: { transactional_id: required(nonEmptyString(1024), "The producer's `transactional.id`.") } },
    (body) => ({ transactionalId: body.transactional_id }),
  ),
  response: Success({ transactional_id, producer_id, producer_epoch }),
  example: { body: { transactional_id: 'checkout-1' } },
  errors: ['TRANSACTION_NOT_FOUND', 'TRANSACTION_UNFINISHED'],
})
