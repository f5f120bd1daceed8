//go:build unix

package child

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/cmd/internal/anystore"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
)

const maxMemories = 1024

var (
	memoryURL  = regexp.MustCompile(`(?is)^memory://(.*)`)
	memoryName = regexp.MustCompile(`^[\w./-]{0,128}$`)
)

// starter is a store that has not been contacted yet.
type starter interface {
	fmt.Stringer
	Start(context.Context, direct.Options) (*direct.Copy, error)
}

// memories has the stores of memory:// by name. They outlast their copies, and end with this process.
type memories map[string]memory

func (all memories) storeAt(url string) (starter, error) {
	match := memoryURL.FindStringSubmatch(strings.TrimSpace(url))
	if match == nil {
		return anystore.Parse(url)
	}
	name := match[1]
	switch _, exists := all[name]; {
	case exists:
	case !memoryName.MatchString(name):
		return nil, errors.New("invalid name in memory://NAME; use up to 128 letters, digits, dots, slashes, underscores or hyphens")
	case len(all) >= maxMemories:
		return nil, fmt.Errorf("this process has %d stores in memory; call close() after each test", maxMemories)
	default:
		all[name] = memory{name, memstore.New(true)}
	}
	return all[name], nil
}

type memory struct {
	name  string
	store *memstore.Store
}

func (m memory) String() string { return "memory://" + m.name }

// Start is part of [starter].
func (m memory) Start(ctx context.Context, o direct.Options) (*direct.Copy, error) {
	o.Store, o.Open = "memory", m.store.Link(0).Open
	return direct.Start(ctx, o)
}
