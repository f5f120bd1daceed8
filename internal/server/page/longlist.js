// A table that draws only the rows in sight. Rows may have any height, so that no name has to be cut short.

import { onFrame } from './clock.js'
import { element, update } from './dom.js'

const usualHeight = 34 // pixels, as --row in page.css; it is assumed for a row that has not been drawn
const spare = 10 // rows drawn above and below those in sight

/** @type {(key: string, height: number) => HTMLElement} */
function spacer(key, height) {
  const cell = element('td')
  cell.style.height = `${height}px`
  return element('tr', { className: 'space', ariaHidden: 'true', data: { key } }, cell)
}

export class LongList {
  #box
  #body
  #rowOf
  /** @type {string[]} */
  #ids = []
  /** @type {number[]} */
  #heights = [] // in the order of the ids

  /**
   * @param {HTMLElement} box scrolls
   * @param {HTMLTableSectionElement} body
   * @param {(id: string, index: number) => HTMLTableRowElement} rowOf makes a row whose data-key is the id
   */
  constructor(box, body, rowOf) {
    this.#box = box
    this.#body = body
    this.#rowOf = rowOf
    const soon = onFrame(() => { this.draw() })
    box.addEventListener('scroll', soon, { passive: true })
    new ResizeObserver(soon).observe(box)
  }

  get ids() {
    return this.#ids
  }

  /**
   * show changes the rows. The row at the top stays there, unless the list is at its start or is to be shown from there.
   * @param {string[]} ids
   * @param {boolean} fromStart
   */
  show(ids, fromStart) {
    const [index, hidden] = this.#top(), kept = ids.indexOf(this.#ids[index] ?? '')
    /** @type {Map<string | undefined, number>} */
    const measured = new Map()
    this.#heights.forEach((height, i) => { if (height !== usualHeight) measured.set(this.#ids[i], height) })
    this.#ids = ids
    this.#heights = ids.map(id => measured.get(id) ?? usualHeight)
    if (fromStart || this.#box.scrollTop === 0) this.#drawAt(0, 0)
    else this.#drawAt(kept < 0 ? Math.min(index, ids.length) : kept, hidden)
  }

  draw() {
    const box = this.#box, atEnd = box.scrollTop > 0 && box.scrollTop + box.clientHeight >= box.scrollHeight - 1
    this.#drawAt(...this.#top())
    if (atEnd) box.scrollTop = box.scrollHeight // the last rows may have turned out taller
  }

  /**
   * reach draws the row of an id, even if it is far away, and returns it.
   * @param {string} id
   */
  reach(id) {
    const drawn = () => [...this.#body.rows].find(row => row.ariaRowIndex && row.dataset.key === id)
    if (!drawn()) this.#drawAt(this.#ids.indexOf(id), 0)
    return drawn()
  }

  /** @returns {[index: number, hidden: number]} the first row in sight, and how many of its pixels are scrolled away */
  #top() {
    let index = 0, hidden = this.#box.scrollTop
    for (const height of this.#heights) {
      if (hidden < height) break
      hidden -= height
      index++
    }
    return [index, hidden]
  }

  /** @type {(from: number, to: number) => number} */
  #heightOf = (from, to) => this.#heights.slice(from, to).reduce((sum, height) => sum + height, 0)

  /**
   * @param {number} index
   * @param {number} hidden
   */
  #drawAt(index, hidden) {
    const box = this.#box, all = this.#ids.length, count = Math.ceil(box.clientHeight / usualHeight) + 2 * spare
    const first = Math.max(0, Math.min(index - spare, all - count)), last = Math.min(all, first + count)
    const rows = this.#ids.slice(first, last).map((id, i) => this.#rowOf(id, first + i))
    update(this.#body, [spacer(' above', this.#heightOf(0, first)), ...rows, spacer(' below', this.#heightOf(last, all))])
    for (const [i, row] of [...this.#body.rows].slice(1, -1).entries()) {
      this.#heights[first + i] = row.getBoundingClientRect().height || usualHeight
    }
    const top = this.#heightOf(0, index) + hidden
    if (Math.abs(box.scrollTop - top) >= 1) box.scrollTop = top // only if needed, because it interrupts a smooth scroll
  }
}
