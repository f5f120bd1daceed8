// Sends requests to the API of the address that the page was loaded from.

/** @import { Answers, Get, Outcome, Problem, Query } from './types.js' */
import { keyHeader } from './key.js'

/** A request is given up if nothing arrives for this long. */
export const silentForMs = 8000
export const serverDown = "this page's server does not answer"
const noAnswer = 'no node is responding' // the server's answer then has no text

/** Refusal is an answer that reports an error. */
export class Refusal extends Error {
  /**
   * @param {Response} answer
   * @param {Problem} problem
   */
  constructor({ status, headers }, { detail, title, code, field }) {
    const advice = status === 401 ? '. Run `omnirelay mesh page` to open this page with your certificate' : ''
    super((detail || title || noAnswer) + advice)
    this.code = code
    this.field = field
    this.retryAfterMs = 1000 * Number(headers.get('Retry-After')) || 0
  }
}

/**
 * describe words an error. If the node has refused a field of the form, it names that field by its label.
 * @param {unknown} error
 * @param {HTMLFormElement} [form] the names of its inputs are those of the request's fields, separated by spaces
 */
export function describe(error, form) {
  if (!(error instanceof Refusal)) return error instanceof Error ? error.message : String(error)
  const { field, message } = error
  const input = [...form?.querySelectorAll('input') ?? []].find(({ name }) => field && name.split(' ').includes(field))
  const label = input?.labels?.[0]?.textContent.trim() ?? field
  return label ? `${label}: ${message}` : message
}

let role = ''

/** mayOperate reports whether the nodes let this page change anything. */
export const mayOperate = () => ['mesh.operate', 'mesh.admin'].includes(role)

/**
 * @param {string} url
 * @param {RequestInit} options
 */
async function exchange(url, options) {
  const controller = new AbortController(), arm = () => setTimeout(() => { controller.abort() }, silentForMs)
  let timer = arm(), text = ''
  try {
    const answer = await fetch(url, { ...options, signal: controller.signal })
    const reader = answer.body?.pipeThrough(new TextDecoderStream()).getReader()
    for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) {
      text += part.value
      clearTimeout(timer)
      timer = arm()
    }
    return { answer, text }
  } catch (cause) {
    // Only the verdict is sure to come in time from a server whose nodes hang.
    const late = controller.signal.aborted && url !== 'verdict.json'
    throw new Error(late ? `no answer within ${silentForMs / 1000} s` : serverDown, { cause })
  } finally {
    clearTimeout(timer)
  }
}

/**
 * parse returns the value of a JSON text, or undefined if the text is something else, such as a proxy's error page.
 * @param {string} text
 * @returns {unknown}
 */
export function parse(text) {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/**
 * @param {string} url
 * @param {RequestInit} options
 */
async function request(url, options) {
  const { answer, text } = await exchange(url, options), data = parse(text)
  if (!answer.ok || !data) throw new Refusal(answer, data ?? {})
  if (url.startsWith('control/')) role = answer.headers.get('Leadership-Role') ?? ''
  return data
}

/**
 * @template {keyof Answers} Path
 * @param {Path} path
 * @param {Query} query
 */
export async function get(path, query = {}) {
  const search = new URLSearchParams()
  for (const [name, value] of Object.entries(query)) if (value !== undefined) search.set(name, String(value))
  return /** @type {Answers[Path]} */ (await request(search.size ? `${path}?${search.toString()}` : path, { headers: keyHeader() }))
}

/**
 * @param {string} path
 * @param {Record<string, string | number | boolean | undefined>} fields
 */
export async function post(path, fields) {
  const body = JSON.stringify({ requestId: crypto.randomUUID(), ...fields })
  const headers = { 'Content-Type': 'application/json', ...keyHeader() }
  return /** @type {Outcome} */ (await request(path, { method: 'POST', headers, body }))
}

/**
 * allPages reads a whole list. Its revision is that of the first page; events report what changes between the pages.
 * @template {'control/peers' | 'control/processes' | 'control/scopes'} Path
 * @param {Get} get
 * @param {Path} path
 * @param {Query} [query]
 */
export async function allPages(get, path, query) {
  /** @type {[Answers[Path], ...Answers[Path][]]} */
  const pages = [await get(path, query)]
  for (let after = pages[0].next; after; after = pages.at(-1)?.next) pages.push(await get(path, { ...query, after }))
  return pages
}
