package terminal

import (
	"os"

	"golang.org/x/sys/windows"
)

// obeys has a console obey escape sequences, and reports whether it does.
func obeys(out *os.File) bool {
	console := windows.Handle(out.Fd())
	var mode uint32
	return windows.GetConsoleMode(console, &mode) == nil &&
		windows.SetConsoleMode(console, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}
