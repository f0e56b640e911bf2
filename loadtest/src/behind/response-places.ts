const PARTITION = '"partition":"'
const OFFSET = '"offset":'
const ZERO = 0x30

/**
 * Visits the partition and offset of every message in a consume response, and returns the number of messages. It scans
 * the text, because parsing the JSON of 1000 messages would take CPU time from the cluster under test. The message
 * values must not contain the field names.
 */
export function visitPlaces(response: string, visit: (partition: string, offset: number) => void): number {
  let count = 0
  let at = response.indexOf(PARTITION)
  while (at >= 0) {
    const nameAt = at + PARTITION.length
    const nameEnd = response.indexOf('"', nameAt)
    const offsetAt = response.indexOf(OFFSET, nameEnd) + OFFSET.length
    if (nameEnd < 0 || offsetAt < OFFSET.length)
      throw new Error('the response has a message without an offset')
    let offset = 0
    let digitAt = offsetAt
    for (; isDigit(response.charCodeAt(digitAt)); digitAt++)
      offset = offset * 10 + (response.charCodeAt(digitAt) - ZERO)
    if (digitAt === offsetAt) throw new Error('the response has a message whose offset is not a number')
    visit(response.slice(nameAt, nameEnd), offset)
    count++
    at = response.indexOf(PARTITION, digitAt)
  }
  return count
}

function isDigit(code: number): boolean {
  return code >= ZERO && code < ZERO + 10
}
