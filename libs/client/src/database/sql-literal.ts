/** Returns bytes as a SQL expression. It contains only hex digits, so no content can be read as SQL. */
export function sqlBytes(value: string | Uint8Array | undefined): string {
  return value === undefined ? 'NULL::bytea' : `decode('${Buffer.from(value).toString('hex')}', 'hex')`
}

/** Returns a string as a SQL expression, in the same safe way as `sqlBytes`. */
export function sqlText(value: string | undefined): string {
  return `convert_from(${sqlBytes(value)}, 'UTF8')`
}
