import { useMemo, useState } from 'preact/hooks'
import { Fold } from '../parts/fold.js'
import { ShowMore } from '../parts/show-more.js'
import type { Message } from '../responses.js'
import { count } from '../text.js'
import { isFoldable, type JsonNode, outlineOf } from './json-outline.js'

const PREVIEW_LENGTH = 200
const TEXT_LENGTH = 2000

export function Value({
  message: { message, message_base64, tombstone },
}: {
  readonly message: Pick<Message, 'message' | 'message_base64' | 'tombstone'>
}) {
  const isJson = useMemo(() => message !== undefined && isFoldable(message), [message])
  if (tombstone === true) return <p class="place">Tombstone (null value)</p>
  if (message === '') return <p class="place">Empty value</p>
  if (message === undefined)
    return (
      <div>
        <p class="place">Binary value, in base64</p>
        <LongText text={message_base64 ?? ''} />
      </div>
    )
  if (!isJson) return <LongText text={message} />
  return (
    <Fold kind="json" summary={<span class="preview">{previewOf(message)}</span>}>
      <Document json={message} />
    </Fold>
  )
}

function Document({ json }: { readonly json: string }) {
  const root = useMemo(() => outlineOf(json), [json])
  const [isRaw, setRaw] = useState(false)
  return (
    <>
      {isRaw ? <pre tabIndex={0}>{json}</pre> : <Children node={root} />}
      <button type="button" class="link" onClick={() => setRaw(!isRaw)}>
        {isRaw ? 'Show tree' : 'Show raw text'}
      </button>
    </>
  )
}

function Children({ node }: { readonly node: JsonNode }) {
  return <ShowMore items={node.children} render={(child, i) => <Child key={i} node={child} index={i} />} />
}

function Child({ node, index }: { readonly node: JsonNode; readonly index: number }) {
  const name = <span class="json-name">{node.name ?? index}: </span>
  if (node.children.length === 0)
    return (
      <div class="json-leaf">
        {name}
        {node.source}
      </div>
    )
  const summary = (
    <>
      {name}
      <span class="preview">{previewOf(node.source)}</span>
    </>
  )
  return (
    <Fold kind="json" summary={summary}>
      <Children node={node} />
    </Fold>
  )
}

function previewOf(source: string): string {
  return source.length > PREVIEW_LENGTH ? `${source.slice(0, PREVIEW_LENGTH)}…` : source
}

function LongText({ text }: { readonly text: string }) {
  const [isWhole, setWhole] = useState(false)
  const isCut = !isWhole && text.length > TEXT_LENGTH
  return (
    <div>
      <pre tabIndex={0}>{isCut ? `${text.slice(0, TEXT_LENGTH)}…` : text}</pre>
      {isCut && (
        <button type="button" class="link" onClick={() => setWhole(true)}>
          Show all {count(text.length)} characters
        </button>
      )}
    </div>
  )
}
