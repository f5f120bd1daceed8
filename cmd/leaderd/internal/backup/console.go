package backup

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// Console connects an operation to the operator who must confirm it.
type Console struct {
	In  io.Reader
	Out io.Writer
	Yes bool // the operator has confirmed in advance
}

// confirm returns nil if the operator agrees to what was printed, with --yes or by typing yes on a terminal.
func (c Console) confirm() error {
	if c.Yes {
		return nil
	}
	in, ok := c.In.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return errors.New("nothing was changed: add --yes to confirm")
	}
	fmt.Fprint(c.Out, "Type yes to continue: ")
	if answer, err := bufio.NewReader(in).ReadString('\n'); err != nil || strings.TrimSpace(answer) != "yes" {
		return errors.New("nothing was changed")
	}
	return nil
}
