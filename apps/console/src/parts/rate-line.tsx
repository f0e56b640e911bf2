const WIDTH = 240
const HEIGHT = 48

/** A sparkline of a rate over time. */
export function RateLine({ values, label }: { readonly values: readonly number[]; readonly label: string }) {
  const top = Math.max(...values, 1)
  const points = values.map((value, i) => {
    const x = values.length < 2 ? WIDTH : (i / (values.length - 1)) * WIDTH
    return `${x.toFixed(1)},${(HEIGHT - 2 - (value / top) * (HEIGHT - 4)).toFixed(1)}`
  })
  return (
    <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} role="img" aria-label={label} preserveAspectRatio="none">
      <polyline points={points.join(' ')} />
    </svg>
  )
}
