// The last run of each job.

import { $, age, element, redraw, span } from './dom.js'

const most = 200
const styles = { succeeded: 'good', running: '' } // all others are bad
let jobs = []

function duration({ duration, startedAt }) {
  const seconds = parseFloat(duration)
  if (Number.isNaN(seconds)) return age(startedAt) + ' so far'
  return seconds < 60 ? seconds.toFixed(1) + ' s' : span(seconds)
}

// others lists the problems that the result of the last run does not show: a hung or overdue job, or a failure in another schedule.
const others = ({ problems = [], lastRun }) => problems
  .filter(({ kind, schedule }) => kind !== lastRun.result || schedule !== lastRun.schedule)
  .map(({ kind, schedule }) => schedule === lastRun.schedule ? kind : `${kind} (schedule ${schedule || 'none'})`)

const result = job => [[job.lastRun.result, job.lastRun.error].filter(Boolean).join(': '), ...others(job)].join(', ')
const style = job => styles[job.lastRun.result] === undefined ? 'bad' : others(job).length > 0 ? 'warn' : styles[job.lastRun.result]

// lastRun describes the last run of a scope's job, if it has one.
export function lastRun(scope) {
  const job = jobs.find(job => job.scope === scope), run = job?.lastRun
  return job && `${run.key}: ${result(job)}; started ${age(run.startedAt)} ago on ${run.memberId}; took ${duration(run)}`
}

// loadJobs shows the jobs, those with a problem first. call asks the API.
export async function loadJobs(call) {
  const answer = await call('control/jobs?pageSize=' + most)
  const troubled = job => ['bad', 'warn'].includes(style(job))
  jobs = answer.jobs.filter(job => job.lastRun).sort((a, b) => troubled(b) - troubled(a))
  $('jobs').hidden = jobs.length === 0
  $('more-jobs').hidden = !answer.next
  redraw($('job-rows'), jobs.map(job => [job.scope, age(job.lastRun.startedAt) + ' ago', result(job), style(job), duration(job.lastRun), job.lastRun.memberId]),
    rows => rows.map(([scope, started, text, className, took, member]) => {
      const link = element('button', { type: 'button', title: scope }, scope)
      link.dataset.job = scope
      return element('tr', {}, element('td', {}, link), element('td', {}, started), element('td', { className }, text),
        element('td', { className: 'number' }, took), element('td', { className: 'wide' }, member))
    }))
}
