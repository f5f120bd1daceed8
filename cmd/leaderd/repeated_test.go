package main

import (
	"testing"

	"github.com/omnirelay/leadership/internal/base/repeated/repeatedtest"
)

func TestNoRepeatedFlagLosesAValueInSilence(t *testing.T) { repeatedtest.KeepOrWarn(t, newCommand()) }
