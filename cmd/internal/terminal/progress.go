package terminal

import (
	"fmt"
	"io"
	"os"
	"time"
)

// progressEvery is how often a line of progress is written where it cannot be written
// over: a log of a thousand lines tells no more than one of ten.
const progressEvery = time.Second

// Progress tells how far something is: by one line that is written over on a terminal,
// by lines elsewhere. It is not safe for use by several goroutines.
type Progress struct {
	out         io.Writer
	told, shown string
	next        time.Time // of the next line
}

// NewProgress returns one that writes to out.
func NewProgress(out io.Writer) *Progress { return &Progress{out: out} }

// Tell says how far it is now. To say the same again writes nothing.
func (p *Progress) Tell(format string, args ...any) {
	p.told = Clean(fmt.Sprintf(format, args...))
	if Live(p.out) || !time.Now().Before(p.next) {
		p.show()
	}
}

// Done clears the line on a terminal, and elsewhere writes what was told last.
func (p *Progress) Done() {
	if Live(p.out) {
		p.told = ""
	}
	p.show()
}

func (p *Progress) show() {
	switch {
	case p.told == p.shown:
		return
	case Live(p.out):
		width, _ := size(p.out.(*os.File))
		fmt.Fprintf(p.out, "\r%.*s\x1b[K", width, p.told)
	default:
		fmt.Fprintln(p.out, p.told)
	}
	p.shown, p.next = p.told, time.Now().Add(progressEvery)
}
