import { expect, test } from '@jest/globals'
import { runRequests } from '../../src/drills/requests/run-requests.js'

/** No request for these operations may succeed. */
const IMPOSSIBLE = {
  // The requests name brokers that do not exist, so that the cluster stays as it is.
  addBroker: 'BROKER_UNREACHABLE',
  removeBroker: 'BROKER_NOT_FOUND',
  removeBrokerByBody: 'BROKER_NOT_FOUND',
  // Only a Kafka client can create a Kafka group or a transaction.
  seekKafkaGroup: 'GROUP_NOT_FOUND',
  deleteKafkaGroup: 'GROUP_NOT_FOUND',
  abortTransaction: 'TRANSACTION_NOT_FOUND',
  freeTransactionalId: 'TRANSACTION_NOT_FOUND',
}
/** These operations need a state that the examples do not reach. */
const UNPREPARED = {
  // The new cluster is balanced, so no plan runs for long enough to be cancelled.
  cancelRebalance: 'PLAN_NOT_FOUND',
  // No message uses up its attempts, so there is no dead letter.
  discard: 'INVALID_REQUEST',
  // The example's id has another timestamp than any message.
  getJobData: 'JOB_DATA_NOT_FOUND',
  // No example publishes a delayed message with a dedup key.
  getDelayedMessage: 'JOB_NOT_DELAYED',
  promoteJob: 'JOB_NOT_DELAYED',
  rescheduleJob: 'JOB_NOT_DELAYED',
}

test('every response matches the OpenAPI document, and every operation succeeds except the named ones', async () => {
  const { sent, responses, failedExamples, neverDone, faults } = await runRequests({
    requests: 2400,
    seed: 7,
    single: true,
  })
  expect(faults).toEqual([])
  expect(sent).toBe(2400)
  expect(failedExamples).toEqual({ ...IMPOSSIBLE, ...UNPREPARED })
  expect(neverDone).toEqual(expect.arrayContaining(Object.keys(IMPOSSIBLE)))
  // The generated requests alone must reach most operations too, or they would test only validation.
  expect(neverDone.length).toBeLessThan(20)
  expect(responses.get('produce 200')).toBeGreaterThan(3)
})
