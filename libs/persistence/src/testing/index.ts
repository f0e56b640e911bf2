export { createTestDatabase, type TestDatabase } from './test-database.js'
export { MemoryDatabase } from './memory/memory-database.js'
export { FORMAT_PROBE, setUnusualSettings } from './unusual-settings.js'
