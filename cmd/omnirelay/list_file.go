package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/internal/text/inputfile"
)

// maxListFile is the size limit of --file in bytes. It holds the longest id of each scope that a registry can have.
const maxListFile = 32 << 20

// listFile is the flag --file of the commands that take a list of scopes.
type listFile struct {
	file  string
	stdin func() io.Reader
}

func (l *listFile) define(cmd *cobra.Command) {
	l.stdin = cmd.InOrStdin
	cmd.Flags().StringVarP(&l.file, "file", "f", "", "file to read in addition to the arguments; - is standard input")
}

// each calls add for the arguments, and then for the lines of the file that are not empty and do not begin with #.
func (l *listFile) each(args []string, add func(string) error) error {
	if len(args) == 0 && l.file == "" {
		return errors.New("no scope is given; name the scopes as arguments, or pass --file")
	}
	for _, arg := range args {
		if err := add(arg); err != nil {
			return err
		}
	}
	text, err := l.readFile()
	if err != nil {
		return fmt.Errorf("--file: %w", err)
	}
	// A planner in a pipe prints nothing when nothing must change.
	if len(args) == 0 && l.file != "-" && strings.TrimSpace(string(text)) == "" {
		return fmt.Errorf("--file %s is empty; check the program that wrote it, or add a line that begins with # if there is nothing to change", l.file)
	}
	number := 0
	for line := range strings.Lines(string(text)) {
		number++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if err := add(line); err != nil {
			return fmt.Errorf("--file %s: line %d: %w", l.file, number, err)
		}
	}
	return nil
}

func (l *listFile) readFile() ([]byte, error) {
	switch l.file {
	case "":
		return nil, nil
	case "-":
		return inputfile.ReadFrom("standard input", l.stdin(), maxListFile)
	}
	return inputfile.Read(l.file, maxListFile)
}
