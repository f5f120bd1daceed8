package main

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/internal/text/duration"
	"github.com/omnirelay/leadership/internal/text/lazy"
)

// timeHelp describes the value of every flag that takes a time.
const timeHelp = `A time is an age such as 90m, or a date, a time of day or both: 2026-09-21, 08:40, 8:40pm, 'yesterday 08:40:15'.
It is in UTC unless a zone follows: 08:40+02:00, '08:40 Europe/Berlin', '08:40 local'. A time of day alone means
its latest occurrence.`

// timeForm has the groups date, hour, minute, second, am or pm, and zone.
var timeForm = lazy.Regexp(`(?i)^(\d{4}-\d\d-\d\d|today|yesterday)?(?:(?:^|[t ])(\d\d?)(?::(\d\d)(?::(\d\d(?:[.,]\d+)?))?)? ?([ap]m\b)?)? ?([a-z+-].*)?$`)

// offsetForm has the groups sign, hours and minutes. Go's logs add the zone's abbreviation.
var offsetForm = lazy.Regexp(`(?i)^(?:utc|gmt)?([+-])(0?\d|1[0-9]|2[0-3])(?::?([0-5]\d))?(?: [a-z]+)?$`)

var errTimeForm = errors.New("want a time such as 08:40, '2026-09-21 08:40+02:00' or 2026-09-21T14:13:20Z, a date such as 2026-09-21, or an age such as 90m")

// moment is the value of a flag that takes a time.
type moment struct {
	flag, text string
	at         time.Time
	noDate     bool      // the text has a time of day, and leaves the date open or gives it as a word
	noZone     bool      // the text has a time of day without a zone
	laterToday time.Time // if at is yesterday because that time has not come yet, the same time today
}

// parseTime reads the value of a flag; see timeHelp. Local time is that of now. An empty value gives nil.
func parseTime(flag, text string, now time.Time) (*moment, error) {
	if text == "" {
		return nil, nil
	}
	m, words := &moment{flag: flag, text: text, at: now}, strings.Join(strings.Fields(text), " ")
	if age, err := duration.Parse(strings.TrimSuffix(words, " ago")); err == nil && age >= 0 {
		m.at = now.Add(-age)
	} else if words != "now" {
		if err := m.readCalendar(words, now); err != nil {
			return nil, fmt.Errorf("--%s %.80q: %w", flag, text, err)
		}
	}
	return m, nil
}

func (m *moment) readCalendar(words string, now time.Time) error {
	parts := timeForm().FindStringSubmatch(words)
	if parts == nil || parts[1] == "" && parts[2] == "" {
		return errTimeForm
	}
	date, hasClock := strings.ToLower(parts[1]), parts[2] != ""
	clock, err := clockOf(parts[2], parts[3], parts[4], strings.ToLower(parts[5]))
	if err != nil {
		return err
	}
	zone, err := zoneOf(parts[6], now.Location())
	if err != nil {
		return err
	}
	day := wallClock(now.In(zone)).Truncate(24 * time.Hour)
	m.noDate, m.noZone = true, hasClock && parts[6] == ""
	switch date {
	case "":
		if wall := day.Add(clock); wall.After(wallClock(now.In(zone)).Add(clockSkew)) {
			m.laterToday, day = inZone(wall, zone), day.AddDate(0, 0, -1)
		}
	case "today":
	case "yesterday":
		day = day.AddDate(0, 0, -1)
	default:
		if day, err = time.Parse(time.DateOnly, date); err != nil {
			return fmt.Errorf("there is no date %s; write it as YEAR-MONTH-DAY", date)
		}
		m.noDate = false
	}
	m.at = inZone(day.Add(clock), zone)
	if hasClock {
		return checkUnique(m.at, day.Add(clock))
	}
	return nil
}

// clockOf returns the time since midnight that a clock shows. It is 0 without an hour.
func clockOf(hour, minute, second, half string) (time.Duration, error) {
	if hour == "" {
		return 0, nil
	}
	layout := "15:04:05"
	if half != "" {
		layout = "3:04:05pm"
	}
	t, err := time.Parse(layout, hour+":"+cmp.Or(minute, "00")+":"+cmp.Or(second, "00")+half)
	if err != nil || minute == "" && half == "" { // a bare number may be an age without its unit
		return 0, errTimeForm
	}
	return t.Sub(t.Truncate(24 * time.Hour)), nil
}

// zoneOf refuses abbreviations, because many of them stand for several zones.
func zoneOf(name string, local *time.Location) (*time.Location, error) {
	switch strings.ToLower(name) {
	case "", "z", "utc", "gmt":
		return time.UTC, nil
	case "local":
		return local, nil
	}
	if parts := offsetForm().FindStringSubmatch(name); parts != nil {
		hours, _ := strconv.Atoi(parts[1] + parts[2])
		minutes, _ := strconv.Atoi(parts[1] + cmp.Or(parts[3], "0"))
		return time.FixedZone(name, 3600*hours+60*minutes), nil
	}
	if zone, err := time.LoadLocation(name); err == nil && strings.Contains(name, "/") {
		return zone, nil
	}
	return nil, fmt.Errorf("unknown or ambiguous time zone %.40q; use UTC, local, an offset such as +02:00, or a name such as Europe/Berlin", name)
}

// wallClock returns the time in UTC at which the clocks there show what those in t's zone show at t.
func wallClock(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// inZone reverses wallClock.
func inZone(wall time.Time, zone *time.Location) time.Time {
	return time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), wall.Second(), wall.Nanosecond(), zone)
}

// checkUnique refuses a time that the clocks of its zone skipped or showed twice.
func checkUnique(at, wall time.Time) error {
	const layout = "2006-01-02T15:04:05Z07:00"
	if !wallClock(at).Equal(wall) {
		return fmt.Errorf("the clocks in %s skipped that time; give it in UTC", at.Location())
	}
	for _, near := range []time.Time{at.Add(-12 * time.Hour), at.Add(12 * time.Hour)} {
		_, offset := near.Zone()
		if other := wall.Add(-time.Duration(offset) * time.Second).In(at.Location()); !other.Equal(at) && wallClock(other).Equal(wall) {
			return fmt.Errorf("the clocks in %s showed that time twice; write %s or %s", at.Location(), at.Format(layout), other.Format(layout))
		}
	}
	return nil
}

// timestamp is nil for nil.
func (m *moment) timestamp() *timestamppb.Timestamp {
	if m == nil {
		return nil
	}
	return timestamppb.New(m.at)
}

// meaning says which instant was taken, if the text left that open. Otherwise it is empty.
func (m *moment) meaning(local *time.Location) string {
	if m == nil {
		return ""
	}
	_, offset := m.at.In(local).Zone()
	notLocal := m.noZone && offset != 0
	if !m.noDate && !notLocal {
		return ""
	}
	text := fmt.Sprintf("--%s %s means %s", m.flag, m.text, m.at.UTC().Format(time.RFC3339Nano))
	if !m.laterToday.IsZero() {
		text += ", yesterday, because that time has not come yet today"
	}
	if notLocal {
		text += fmt.Sprintf("; for this machine's time zone, write '%s local'", m.text)
	}
	return text
}

// noteTimes tells people which instants their flags mean.
func (p *printer) noteTimes(all ...*moment) {
	for _, m := range all {
		if text := m.meaning(time.Local); text != "" {
			p.note("%s", text)
		}
	}
}
