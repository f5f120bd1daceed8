package main

import (
	"testing"

	"github.com/omnirelay/leadership/cmd/internal/durationtest"
)

func TestEveryDurationFlagTakesDays(t *testing.T) { durationtest.TakeDays(t, newCommand()) }
