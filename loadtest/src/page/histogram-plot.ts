import { scaleLinear, scaleLog } from 'd3-scale'
import type { Bucket } from '../histogram.js'
import type { LoadResult } from '../load-run.js'
import { millisecondsText } from './figures.js'
import { type Markup, markup } from './markup.js'

export interface HistogramSeries {
  readonly connections: number
  readonly load: Pick<LoadResult, 'histogram' | 'p50Ms' | 'p99Ms'>
}

const WIDTH = 440
const LEFT = 10
const RIGHT = WIDTH - 10
/** Each histogram has a line of text above its bars. */
const TEXT_HEIGHT = 28
const BARS_HEIGHT = 56
const AXIS_HEIGHT = 38

/** Draws a latency histogram for each number of connections, stacked along a shared axis. */
export function histogramPlot(name: string, series: readonly HistogramSeries[]): Markup {
  const buckets = series.flatMap(({ load }) => load.histogram)
  const from = Math.min(...buckets.map(({ fromMs }) => fromMs))
  const to = Math.max(...buckets.map(({ toMs }) => toMs))
  if (buckets.length === 0) return markup`<p>No request succeeded.</p>`
  const x = scaleLog([from, to], [LEFT, RIGHT])
  const bottom = series.length * (TEXT_HEIGHT + BARS_HEIGHT)
  return markup`<svg viewBox="0 0 ${WIDTH} ${bottom + AXIS_HEIGHT}" role="img" aria-label="${name}: latency">
${ticksOf(from, to).map(
  (at) => markup`<line class="grid" x1="${x(at)}" x2="${x(at)}" y1="${TEXT_HEIGHT}" y2="${bottom}"/>
<text x="${x(at)}" y="${bottom + 16}" text-anchor="middle">${at}</text>`,
)}
<text x="${(LEFT + RIGHT) / 2}" y="${bottom + 32}" text-anchor="middle">milliseconds</text>
${series.map(({ connections, load }, index) => {
  const base = (index + 1) * (TEXT_HEIGHT + BARS_HEIGHT)
  const title = `${connectionsText(connections)}: p50 ${millisecondsText(load.p50Ms)}, p99 ${millisecondsText(load.p99Ms)} ms`
  return markup`<text class="name" x="${LEFT}" y="${base - BARS_HEIGHT - 7}">${title}</text>
${bars(load.histogram, x, base, index)}
<line class="axis" x1="${LEFT}" x2="${RIGHT}" y1="${base}" y2="${base}"/>`
})}
</svg>`
}

export function connectionsText(connections: number): string {
  return connections === 1 ? '1 connection' : `${connections} connections`
}

function bars(
  histogram: readonly Bucket[],
  x: (ms: number) => number,
  base: number,
  index: number,
): Markup[] {
  const height = scaleLinear([0, Math.max(1, ...histogram.map(({ count }) => count))], [0, BARS_HEIGHT])
  return histogram
    .filter(({ count }) => count > 0)
    .map(({ fromMs, toMs, count }) => {
      const width = Math.max(1, x(toMs) - x(fromMs) - 1)
      const times = `${millisecondsText(fromMs)} to ${millisecondsText(toMs)} ms: ${count}`
      return markup`<rect class="bar colour-${index % 6}" x="${x(fromMs)}" y="${base - height(count)}" width="${width}" height="${height(count)}"><title>${times}</title></rect>`
    })
}

/** Returns the ticks of a log axis: powers of ten, plus their multiples by 2 and 5 if the range is small. */
export function ticksOf(from: number, to: number): number[] {
  const first = Math.floor(Math.log10(from))
  const decades = Array.from({ length: Math.ceil(Math.log10(to)) - first + 1 }, (_, index) => first + index)
  const steps = Math.log10(to / from) > 3 ? [1] : [1, 2, 5]
  return decades
    .flatMap((decade) => steps.map((step) => Number(`${step}e${decade}`)))
    .filter((at) => at >= from && at <= to)
}
