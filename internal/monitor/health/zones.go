package health

import (
	"sync"
	"time"
)

const (
	// maxZones limits the cache of time zones, whose names come from callers.
	maxZones = 1024
	// usualShift is assumed for a zone that this machine does not know. Its jobs are reported late rather than falsely.
	usualShift = time.Hour
)

var zones = struct {
	sync.Mutex
	byName map[string]*time.Location // nil for an unknown zone
}{byName: map[string]*time.Location{}}

// ClockShift is a ClockShift of package registry that uses this machine's zone database.
func ClockShift(zone string, fromS, toS int64) time.Duration {
	location := zoneNamed(zone)
	if location == nil {
		return usualShift
	}
	_, before := time.Unix(fromS, 0).In(location).Zone()
	_, after := time.Unix(toS, 0).In(location).Zone()
	return time.Duration(before-after) * time.Second
}

func zoneNamed(name string) *time.Location {
	zones.Lock()
	defer zones.Unlock()
	location, cached := zones.byName[name]
	if !cached {
		if len(zones.byName) >= maxZones {
			clear(zones.byName)
		}
		location, _ = time.LoadLocation(name) // nil after an error
		zones.byName[name] = location
	}
	return location
}
