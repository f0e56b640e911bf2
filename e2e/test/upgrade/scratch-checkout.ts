import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'

/** Writes the files into a temporary folder, which exists while `read` runs. */
export function inCheckout<Result>(
  files: Readonly<Record<string, string>>,
  read: (root: string) => Result,
): Result {
  const root = mkdtempSync(join(tmpdir(), 'sluice-checkout-'))
  try {
    for (const [file, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, file)), { recursive: true })
      writeFileSync(join(root, file), text)
    }
    return read(root)
  } finally {
    rmSync(root, { recursive: true, force: true })
  }
}
