/** Runs a program that `programs.js` has built. This file is copied next to the programs' script. */
import { createRequire } from 'node:module'

const require = createRequire(import.meta.url)
// Importing a built-in module would also load all of its lazy members.
const { randomUUID } = require('node:crypto')
const { existsSync, readFileSync, renameSync, writeFileSync } = require('node:fs')
const { setTimeout } = require('node:timers')
const { fileURLToPath } = require('node:url')
const { cachedDataVersionTag } = require('node:v8')
const { Script } = require('node:vm')

const SCRIPT = fileURLToPath(new URL('programs.js', import.meta.url))

/** By this time, a service has run the code of its start. */
const EARLY_SAVE_MS = 5000
/** The position of the hash of V8's flags in the header of a code cache. */
const FLAG_HASH = { start: 12, end: 16 }

export async function runProgram(name) {
  // Each command runs different code, as do a supervisor and a single-process cluster, so each has its own cache.
  const words = process.argv.filter(
    (word, at) => word === '--single' || (at === 2 && /^[a-z]{1,20}$/.test(word)),
  )
  const role = [name, ...words].join('-')
  const source = readFileSync(SCRIPT, 'latin1')
  const module = {}
  compile(role, source).runInThisContext()(module, require, (specifier) => import(specifier), import.meta.url)
  await module.exports[name]()
}

/**
 * The first process of a role saves the bytecode of all the functions that it has run when it exits successfully. It
 * also does so early, because a test may kill it.
 */
function compile(role, source) {
  const cache = fileURLToPath(new URL(`../../../${role}-${cachedDataVersionTag()}.cache`, import.meta.url))
  const cachedData = existsSync(cache) ? readFileSync(cache) : undefined
  const script = new Script(source, { filename: SCRIPT, cachedData })
  // Otherwise every test would only become slower, and nothing would say why.
  if (script.cachedDataRejected) throw new Error(`V8 rejected the code cache ${cache}.`)
  if (cachedData === undefined) {
    const serialize = serializerOf(script)
    setTimeout(() => existsSync(cache) || save(cache, serialize()), EARLY_SAVE_MS).unref()
    process.once('exit', (code) => {
      if (code === 0) save(cache, serialize())
    })
  }
  return script
}

/**
 * V8 rejects a cache that was saved with other flags, and a service changes its flags once it has started. They do not
 * affect bytecode, so the cache gets the hash of the flags with which the process started.
 */
function serializerOf(script) {
  const flagHash = new Script('').createCachedData().subarray(FLAG_HASH.start, FLAG_HASH.end)
  return () => script.createCachedData().fill(flagHash, FLAG_HASH.start, FLAG_HASH.end)
}

/** Replaces the file atomically, because V8 does not detect a partly written cache. */
function save(file, bytes) {
  // Processes on different hosts of a test network can have the same pid.
  const draft = `${file}.${randomUUID()}`
  try {
    writeFileSync(draft, bytes)
    renameSync(draft, file)
  } catch {
    // The test may already have deleted this build. A missing cache only slows down the next process.
  }
}
