// Both bundles load this file first. It is CommonJS, because an ES module cannot catch a failed import.
const NEEDED = 'sluice/bullmq needs BullMQ 6. Install it: npm install bullmq@6'

module.exports = () => {
  let bullmq
  try {
    bullmq = require('bullmq')
  } catch (cause) {
    throw new Error(NEEDED, { cause })
  }
  if (bullmq.setDefaultBackendFactory === undefined) throw new Error(NEEDED)
}
