const day = 86_400_000

/** A time zone. Times are milliseconds since the Unix epoch, and a reading is what the zone's clocks show, as a time in UTC. */
export class Zone {
  readonly #format: Intl.DateTimeFormat | undefined

  constructor(name: string) {
    if (name === 'UTC') return
    try {
      this.#format = new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' })
    } catch {
      // reported below
    }
    // The name is part of the schedule, so another spelling would run each period a second time.
    const known = this.#format?.resolvedOptions().timeZone
    if (!known || !/^[A-Z]/.test(name) || known !== name && known.toLowerCase() === name.toLowerCase()) {
      throw new RangeError(`invalid time zone "${name}"; write it like Europe/Berlin`)
    }
  }

  offset(time: number): number {
    const [, sign, hours, minutes, seconds = 0] = /GMT([+-])(\d+):(\d+)(?::(\d+))?/.exec(this.#format?.format(time) ?? '') ?? []
    return sign ? (sign === '+' ? 1000 : -1000) * (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)) : 0
  }

  /** Returns the first time at which the clocks show a reading or a later one. Daylight saving time skips and repeats readings. */
  firstShowing(reading: number): number {
    const before = this.offset(reading - 2 * day)
    let late = reading - before
    const after = this.offset(late)
    let early = reading - after
    if (this.offset(early) === after) return early
    while (late - early > 1) { // the reading is skipped: find the change
      const middle = Math.floor((early + late) / 2)
      if (this.offset(middle) === before) early = middle
      else late = middle
    }
    return late
  }

  /** Formats a time in RFC 3339, to the second. */
  format(time: number): string {
    const offset = this.offset(time)
    const suffix = offset === 0 ? 'Z' : (offset > 0 ? '+' : '-') + new Date(Math.abs(offset)).toISOString().slice(11, 16)
    return new Date(time + offset).toISOString().slice(0, 19) + suffix
  }
}
