package direct_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
)

// logLines collects the lines about the store and about waiting.
type logLines struct {
	mu    sync.Mutex
	lines []string
}

func (l *logLines) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if text := string(line); !strings.Contains(text, `msg="session `) {
		l.lines = append(l.lines, text)
	}
	return len(line), nil
}

func (l *logLines) take() (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lines, l.lines = l.lines, nil
	return lines
}

func TestAWaiterLogsALastingFailureOfTheStoreOnce(t *testing.T) {
	for name, fail := range map[string]func(*pickyStore){
		"read-only":     func(s *pickyStore) { s.refuse(readOnly) },
		"down":          func(s *pickyStore) { s.server.Set(memstore.Refusing) },
		"only renewals": func(s *pickyStore) { s.refuse(fullTable) },
	} {
		withPickyStore(t, name, func(s *pickyStore) {
			leader, log := s.lead(), &logLines{}
			c, _ := s.start(direct.Options{Member: client.Options{MemberID: "waiter", Logger: slog.New(slog.NewTextHandler(log, nil))}}, acceptsAll)
			go func() {
				_ = c.Client.Run(s.Context(), []client.Scope{{ID: "work"}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
			}()
			time.Sleep(10 * time.Second)
			log.take()
			fail(s)
			leader.Set(memstore.Refusing)
			time.Sleep(40 * time.Second)
			if lines := log.take(); len(lines) != 1 || !strings.Contains(lines[0], "cannot use the store") {
				s.Errorf("during the failure it logged %q", lines)
			}
			s.refuse(acceptsAll)
			s.server.Set(memstore.Up)
			time.Sleep(20 * time.Second)
			lines := slices.DeleteFunc(log.take(), func(line string) bool { return !strings.Contains(line, `msg="the store`) })
			if _, leads := c.Client.Holds("work"); !leads || len(lines) != 1 || !strings.Contains(lines[0], "the store works again") {
				s.Errorf("afterwards it leads: %t, and logged %q", leads, lines)
			}
		})
	}
}
