package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestAMemberWithoutGossipDoesNotLookAbsent(t *testing.T) {
	shown := fmt.Sprint(peerCells(&controlpb.Peer{Id: "worker", Status: "alive", Sessions: 1}))
	if !strings.Contains(shown, "alive") || strings.Contains(shown, "never") {
		t.Errorf("the row is %s", shown)
	}
}
