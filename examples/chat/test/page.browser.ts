import { mkdtemp, rm } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals'
import { freePort, openBrowser } from '@sluice/e2e'
import { RunningChat } from './running-chat.js'

type Browser = Awaited<ReturnType<typeof openBrowser>>
type Page = Awaited<ReturnType<Browser['newPage']>>

const PHONE = { width: 390, height: 780 }
const PASSWORD = 'a long password'

let dataDirectory: string
let chat: RunningChat
let browser: Browser
/** What pages have asked for, and what they wrote to the console or threw. */
let requests: string[] = []
let complaints: string[] = []

beforeAll(async () => {
  dataDirectory = await mkdtemp(path.join(os.tmpdir(), 'sluice-chat-'))
  const env = { SLUICE_DATA_DIR: dataDirectory, SLUICE_PORT: String(await freePort()), SLUICE_URL: '' }
  chat = await RunningChat.start(await freePort(3), env)
  browser = await openBrowser()
})

afterEach(async () => {
  for (const context of browser.contexts()) await context.close()
  requests = []
  complaints = []
})

afterAll(async () => {
  await browser.close()
  await chat.command.stop()
  await rm(dataDirectory, { recursive: true, force: true })
})

/** Opens one server's page in a new browser context. */
async function openPage(server = 0, viewport = { width: 1000, height: 700 }): Promise<Page> {
  const context = await browser.newContext({ viewport })
  const page = await context.newPage()
  page.on('request', (request) => requests.push(request.url()))
  page.on('websocket', (socket) => requests.push(socket.url()))
  page.on('console', (message) => complaints.push(message.text()))
  page.on('pageerror', (error) => complaints.push(error.message))
  await page.goto(chat.addresses[server]!)
  return page
}

async function register(page: Page, name: string): Promise<void> {
  await page.getByLabel('Name').fill(name)
  await page.getByLabel('Password').fill(PASSWORD)
  await page.getByRole('button', { name: 'Register' }).click()
  await page.getByRole('button', { name: 'Log out' }).waitFor()
}

async function send(page: Page, text: string): Promise<void> {
  await page.getByRole('textbox', { name: 'Message' }).fill(text)
  await page.keyboard.press('Enter')
}

async function choose(page: Page, name: string): Promise<void> {
  await page.getByRole('searchbox', { name: 'Find people' }).fill(name)
  await page.locator('#names').getByRole('button', { name }).click()
}

/** The texts of the conversation that is open, in order. */
function texts(page: Page): Promise<string[]> {
  return page.locator('#messages .text').allTextContents()
}

test('two people write to each other through two servers, and what they write stays text', async () => {
  const ann = await openPage(0)
  const bob = await openPage(1)
  await register(ann, 'ann')
  await register(bob, 'bob')
  await choose(bob, 'ann')
  const code = '<img src=x onerror="document.title = 1"> & <b>bold</b>'
  await send(bob, code)
  await ann.getByRole('button', { name: 'bob 1' }).waitFor()
  expect(await ann.title()).toBe('(1) Chat')
  await choose(ann, 'bob')
  await bob.getByText('· read').waitFor()
  expect(await texts(ann)).toEqual([code])
  expect(await texts(bob)).toEqual([code])
  expect(await ann.title()).toBe('Chat')

  await send(ann, 'a second one')
  await bob.getByText('a second one').waitFor()
  await bob.getByRole('button', { name: 'Delete', exact: true }).first().click()
  await ann.getByText('bold').waitFor({ state: 'detached' })
  expect(await texts(ann)).toEqual(['a second one'])

  const hosts = new Set(requests.map((url) => new URL(url).host))
  expect([...hosts].sort()).toEqual(chat.addresses.slice(0, 2).map((address) => new URL(address).host))
  expect(complaints).toEqual([])
})

test('the page goes on at another server when its own is killed', async () => {
  const page = await openPage(2)
  await register(page, 'carl')
  await choose(page, 'carl')
  await send(page, 'before')
  await page.getByRole('button', { name: 'Delete', exact: true }).waitFor()
  process.kill(chat.pidsOf(3).at(-1)!, 'SIGKILL')
  for (const text of ['one', 'two', 'three']) await send(page, text)
  await page.getByRole('button', { name: 'Delete', exact: true }).nth(3).waitFor()
  expect(await texts(page)).toEqual(['before', 'one', 'two', 'three'])
  await page.getByText(`Connected to ${new URL(chat.addresses[0]!).host}`).waitFor()
  await chat.command.says(/^chat-3 exited/)
})

test('a message that nobody gets says why, and can be sent again', async () => {
  const dora = await openPage(0)
  const emil = await openPage(1)
  await register(dora, 'dora')
  await register(emil, 'emil')
  await choose(dora, 'emil')
  await emil.getByRole('button', { name: 'Delete account' }).click()
  await emil.getByRole('button', { name: 'Delete', exact: true }).click()
  await emil.getByRole('heading', { name: 'Log in' }).waitFor()
  await send(dora, 'are you there?')
  await dora.getByText('Not sent: There is no user emil.').waitFor()
  await register(emil, 'emil')
  await dora.getByRole('button', { name: 'Retry' }).click()
  await dora.getByRole('button', { name: 'Delete', exact: true }).waitFor()
  expect(await texts(dora)).toEqual(['are you there?'])
  expect(complaints).toEqual([])
})

test('everything can be done with the keyboard', async () => {
  const page = await openPage()
  const { keyboard } = page
  await page.getByText('Connected to').waitFor()
  for (const keys of ['Tab', 'fred', 'Tab', PASSWORD, 'Tab', 'Tab', 'Enter'])
    await (keys === 'Tab' || keys === 'Enter' ? keyboard.press(keys) : keyboard.type(keys))
  await page.getByRole('searchbox', { name: 'Find people' }).and(page.locator(':focus')).waitFor()
  await keyboard.type('fre')
  await page.locator('#names').getByRole('button', { name: 'fred' }).waitFor()
  await keyboard.press('Tab')
  await keyboard.press('Enter')
  await keyboard.type('a note to myself')
  await keyboard.press('Enter')
  await page.getByRole('button', { name: 'Delete', exact: true }).waitFor()
  expect(await texts(page)).toEqual(['a note to myself'])
  await keyboard.press('Shift+Tab')
  await keyboard.press('Enter')
  await page.getByText('a note to myself').waitFor({ state: 'detached' })
  expect(complaints).toEqual([])
})

test('on a phone everything fits the width', async () => {
  const page = await openPage(0, PHONE)
  const width = (): Promise<number> => page.evaluate('document.documentElement.scrollWidth')
  expect(await width()).toBe(PHONE.width)
  await register(page, 'a-name-of-20-letters')
  expect(await width()).toBe(PHONE.width)
  await choose(page, 'a-name-of-20-letters')
  await send(page, 'long'.repeat(200))
  await page.getByRole('button', { name: 'Delete', exact: true }).waitFor()
  expect(await width()).toBe(PHONE.width)
  await page.getByRole('button', { name: 'Back to people' }).click()
  await page.getByRole('searchbox', { name: 'Find people' }).waitFor()
})
