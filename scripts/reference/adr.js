/** Generates the index of the architecture decision records from their titles. */
import { readdirSync, readFileSync } from 'node:fs'

const FOLDER = new URL('../../docs/internals/adr/', import.meta.url)

/** The numbers of each subject's ADRs. Every ADR belongs to exactly one subject. */
const SUBJECTS = {
  'Raft and replication': [1, 5, 6, 9, 13, 47, 49, 96],
  'Cluster and metadata': [4, 11, 16, 20, 34, 39, 51, 85, 92],
  'Processes and connections': [2, 18, 22, 27, 67, 94, 95, 97, 100],
  'Publishing and deduplication': [10, 12, 17, 38],
  'Consumers and workers': [3, 23, 25, 28, 37, 54, 64, 65, 73, 86, 90, 91, 93, 99],
  'Jobs and delayed messages': [29, 36, 52, 55, 72, 77, 82, 83, 84, 88],
  'Dead letters': [21, 24, 33, 56, 78, 80, 81, 89],
  'Outbox and inbox': [30, 68],
  Kafka: [31, 42, 43, 58, 59, 61, 63, 76, 87, 101],
  Storage: [8, 19, 35, 40],
  'Damaged data': [48, 69, 70, 71],
  'Failures, recovery and backups': [14, 32, 44, 45, 46, 60, 98],
  Performance: [26, 66, 74, 75, 79, 103],
  'Testing and upgrades': [7, 15, 41, 102],
}

const INTRODUCTION = `# Design decisions

Each architecture decision record (ADR) gives the reasons for one choice. [Architecture](../architecture.md) describes the result.`

export default async function generate() {
  const unlisted = new Map()
  for (const file of readdirSync(FOLDER).filter((name) => name !== 'README.md')) {
    const record = readRecord(file)
    if (unlisted.has(record.number)) throw new Error(`Two ADRs have the number ${record.number}.`)
    unlisted.set(record.number, record)
  }
  const sections = Object.entries(SUBJECTS).map(([subject, numbers]) => {
    const lines = numbers.map((number) => {
      const record = unlisted.get(number)
      if (record === undefined) throw new Error(`ADR ${number} does not exist, or is listed twice.`)
      unlisted.delete(number)
      return lineOf(record)
    })
    return `## ${subject}\n\n${lines.join('\n')}`
  })
  if (unlisted.size > 0) {
    throw new Error(`Add ADR ${[...unlisted.keys()].join(', ')} to a subject in scripts/reference/adr.js.`)
  }
  return { 'docs/internals/adr/README.md': `${[INTRODUCTION, ...sections].join('\n\n')}\n` }
}

function readRecord(file) {
  const [heading, firstParagraph = ''] = readFileSync(new URL(file, FOLDER), 'utf8').split('\n\n')
  const [, number, title] = /^# (\d+)\. (.+)$/.exec(heading) ?? []
  if (title === undefined) throw new Error(`${file} must start with a heading such as "# 1. Title".`)
  const changes = firstParagraph.startsWith('> Changed by') ? firstParagraph.matchAll(/\[ADR (\d+)\]/g) : []
  return { file, number: Number(number), title, changedBy: Array.from(changes, ([, later]) => later) }
}

function lineOf({ file, number, title, changedBy }) {
  const note = changedBy.length === 0 ? '' : ` (changed by ${changedBy.join(' and ')})`
  return `- ${number}: [${title}](${file})${note}`
}
