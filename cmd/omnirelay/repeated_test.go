package main

import (
	"testing"

	"github.com/omnirelay/leadership/cmd/internal/repeated/repeatedtest"
)

func TestNoRepeatedFlagLosesAValueInSilence(t *testing.T) { repeatedtest.KeepOrWarn(t, newCommand()) }
