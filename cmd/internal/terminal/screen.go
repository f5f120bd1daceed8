package terminal

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/muesli/cancelreader"
	"golang.org/x/term"
)

const (
	// drawEvery is how often a screen looks for another frame or size.
	drawEvery = 100 * time.Millisecond

	enterScreen = "\x1b[?1049h\x1b[?25l\x1b[?7l" // the alternate screen, without a cursor; long lines are cut
	leaveScreen = "\x1b[?7h\x1b[?25h\x1b[?1049l"
)

// Frame is what a screen shows: a head that stays, and a body that can be scrolled.
// Lines have no control characters but those of Style.
type Frame struct {
	Head, Body []string
}

// Show takes a terminal over and shows what frame returns, until ctx ends or its reader leaves: by q,
// Escape or Ctrl-C. Arrows, Page Up and Down, Home and End scroll. Then the terminal is as it was.
func Show(ctx context.Context, in, out *os.File, frame func() Frame) (err error) {
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return fmt.Errorf("cannot read key presses from the terminal: %w", err)
	}
	defer func() { err = errors.Join(err, term.Restore(int(in.Fd()), before)) }()
	keys, stop, err := readKeys(in)
	if err != nil {
		return fmt.Errorf("cannot read key presses from the terminal: %w", err)
	}
	defer stop()
	fmt.Fprint(out, enterScreen)
	defer fmt.Fprint(out, leaveScreen)
	for offset, drawn, drawnWidth := 0, "", 0; ; {
		f := frame()
		width, height := size(out)
		offset = max(0, min(offset, len(f.Body)-max(0, height-len(f.Head))))
		lines := slices.Concat(f.Head, f.Body[offset:])
		if text := strings.Join(lines[:min(len(lines), height)], "\x1b[K\r\n"); text != drawn || width != drawnWidth {
			fmt.Fprint(out, "\x1b[H"+text+"\x1b[K\x1b[J")
			drawn, drawnWidth = text, width
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(drawEvery):
		case key := <-keys:
			switch key {
			case "", "q", "Q", "\x1b", "\x03":
				return nil
			case "\x1b[A", "\x1bOA", "k":
				offset--
			case "\x1b[B", "\x1bOB", "j":
				offset++
			case "\x1b[5~", "b":
				offset -= height / 2
			case "\x1b[6~", " ":
				offset += height / 2
			case "\x1b[H", "\x1bOH", "\x1b[1~", "g":
				offset = 0
			case "\x1b[F", "\x1bOF", "\x1b[4~", "G":
				offset = len(f.Body)
			}
		}
	}
}

func size(out *os.File) (width, height int) {
	width, height, err := term.GetSize(int(out.Fd()))
	if err != nil || width < 1 || height < 1 {
		return 80, 24
	}
	return width, height
}

// keystroke is one escape sequence, or one character.
var keystroke = regexp.MustCompile(`\x1b[\[O][0-9;]*[@-~]|.`)

// readKeys reads keys until in ends or stop is called, which leaves no read behind: that would take
// the next key from whoever reads after us.
func readKeys(in *os.File) (_ <-chan string, stop func(), _ error) {
	reader, err := cancelreader.NewReader(in)
	if err != nil {
		return nil, nil, err
	}
	keys, buffer := make(chan string), make([]byte, 64)
	go func() {
		defer close(keys)
		for n, _ := reader.Read(buffer); n > 0; n, _ = reader.Read(buffer) {
			for _, key := range keystroke.FindAllString(string(buffer[:n]), -1) {
				keys <- key
			}
		}
	}()
	return keys, func() {
		for more := reader.Cancel(); more; {
			_, more = <-keys
		}
		_ = reader.Close()
	}, nil
}
