// The keys of a table. The table is one stop for Tab, and the arrow keys move between its rows.

/**
 * @typedef {object} Rows
 * @property {readonly string[]} ids the data-key of each row, in order
 * @property {(id: string) => Element | undefined} reach returns a row, which is then part of the page
 */

/**
 * @param {HTMLElement} box
 * @returns {Rows}
 */
function drawnRows(box) {
  const rows = new Map([...box.querySelectorAll('tbody tr')].map(row => [row.getAttribute('data-key') ?? '', row]))
  return { ids: [...rows.keys()], reach: id => rows.get(id) }
}

/** @param {HTMLElement} box */
function rowsInSight(box) {
  const top = box.querySelector('th')?.getBoundingClientRect().bottom ?? 0, { bottom } = box.getBoundingClientRect()
  return [...box.querySelectorAll('tbody tr:not(.space)')].filter(row => {
    const rectangle = row.getBoundingClientRect()
    return rectangle.bottom > top + 1 && rectangle.top < bottom
  })
}

/**
 * @param {HTMLElement} box scrolls the table
 * @param {Rows} [rows] is needed if not all rows are drawn
 */
export function navigateByKeys(box, rows) {
  box.addEventListener('keydown', event => {
    if (event.altKey || event.ctrlKey || event.metaKey || event.shiftKey) return
    const all = rows ?? drawnRows(box), inSight = rowsInSight(box), page = Math.max(1, inSight.length - 2)
    const by = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, End: Infinity, Home: -Infinity }[event.key]
    if (!by) return
    const focused = document.activeElement?.closest('tr')
    const at = all.ids.indexOf((focused ?? inSight[0])?.getAttribute('data-key') ?? '')
    const to = focused || Math.abs(by) > 1 ? at + by : at // the first arrow key enters the table
    const id = all.ids[Math.max(0, Math.min(to, all.ids.length - 1))]
    if (id === undefined) return
    event.preventDefault()
    const row = all.reach(id)
    row?.querySelector('button')?.focus({ preventScroll: true })
    row?.scrollIntoView({ block: 'nearest' })
  })
}
