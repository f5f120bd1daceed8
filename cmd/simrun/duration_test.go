package main

import (
	"testing"

	"github.com/omnirelay/leadership/internal/base/duration/durationtest"
)

func TestEveryDurationFlagTakesDays(t *testing.T) { durationtest.TakeDays(t, newCommand()) }
