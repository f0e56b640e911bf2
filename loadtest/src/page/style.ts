import { Markup } from './markup.js'

/** The report's stylesheet. It loads no fonts, scripts or images. */
export const STYLE = new Markup(`
:root { color-scheme: light dark; --ink: #1d2329; --soft: #59636e; --line: #d5dbe1; --ground: #fff; --bad: #b3261e;
  --c0: #1f6fb2; --c1: #c2570c; --c2: #2b8a3e; --c3: #8e44ad; --c4: #a8326e; --c5: #6b7280 }
@media (prefers-color-scheme: dark) {
  :root { --ink: #e6e9ec; --soft: #a3adb7; --line: #3a424a; --ground: #15191d; --bad: #ff8a80;
    --c0: #6cb6f5; --c1: #f5a05a; --c2: #6fce82; --c3: #cf9be8; --c4: #f08bbb; --c5: #aab2bd }
}
* { box-sizing: border-box }
body { margin: 0 auto; max-width: 64rem; padding: 1rem; color: var(--ink); background: var(--ground);
  font: 1rem/1.5 system-ui, sans-serif; overflow-wrap: anywhere }
h1 { font-size: 1.6rem; line-height: 1.2; margin: .5rem 0 }
h2 { font-size: 1.2rem; margin: 2rem 0 .5rem }
h3 { font-size: 1rem; margin: 0 0 .25rem }
dl { display: grid; grid-template-columns: max-content 1fr; gap: .2rem 1rem; margin: 1rem 0 }
dt { color: var(--soft) }
dd { margin: 0 }
.plots { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 21rem), 1fr)); gap: 1.5rem }
figure { margin: 0 }
svg { display: block; width: 100%; height: auto }
svg text { fill: var(--soft); font-size: 13px }
svg .name { fill: var(--ink) }
.grid { stroke: var(--line) }
.axis { stroke: var(--soft) }
.line { fill: none; stroke: var(--colour); stroke-width: 2; stroke-linejoin: round }
.bar { fill: var(--colour) }
.key { display: flex; flex-wrap: wrap; gap: .25rem 1.25rem; list-style: none; margin: .5rem 0 1rem; padding: 0 }
.key li::before { content: ''; display: inline-block; width: 1.2rem; height: .25rem; margin-right: .4rem;
  vertical-align: middle; background: var(--colour) }
.colour-0 { --colour: var(--c0) } .colour-1 { --colour: var(--c1) } .colour-2 { --colour: var(--c2) }
.colour-3 { --colour: var(--c3) } .colour-4 { --colour: var(--c4) } .colour-5 { --colour: var(--c5) }
.wide { overflow-x: auto; overflow-wrap: normal }
table { border-collapse: collapse; font-variant-numeric: tabular-nums }
th, td { border-bottom: 1px solid var(--line); padding: .3rem .7rem .3rem 0; text-align: right; white-space: nowrap }
th { color: var(--soft); font-weight: 500; vertical-align: bottom }
th:first-child, td:first-child { text-align: left }
@media (max-width: 40rem) {
  dl { display: block }
  dd { margin-bottom: .4rem }
  table { font-size: .85rem }
  th, td { padding-right: .5rem }
}
.failed { color: var(--bad); font-weight: 600 }
`)
