package conform

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/omnirelay/leadership/adapters/spawn"
)

// The environment variables that tell the member what to campaign for.
const (
	ScopeVariable = "CONFORM_SCOPE"
	TTLVariable   = "CONFORM_TTL_MS"
	StoreVariable = "CONFORM_STORE" // only in direct mode
	KeyVariable   = "CONFORM_KEY"   // only for the rules of jobs
	TryVariable   = "CONFORM_TRY"   // only for the rule of try-locks
)

const (
	maxLine  = 4 << 10 // bytes of standard output; a longer line is split
	logLines = 10      // of standard error in a result
)

// member is a [Member] that runs as a process.
type member struct {
	*spawn.Process
	stdin  io.WriteCloser
	stdout *os.File
	lines  chan string // closed at the end of stdout
	log    string      // the path of the file that holds stderr
}

func (*localMachine) Start(command, env []string, dir string) (Member, error) {
	m := &member{lines: make(chan string), log: filepath.Join(dir, "stderr")}
	stderr, err := os.Create(m.log)
	if err != nil {
		return nil, err
	}
	defer stderr.Close()
	reader, stdout, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdout.Close()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(os.Environ(), env...)
	m.stdout, cmd.Stdout, cmd.Stderr = reader, stdout, stderr
	m.stdin, err = cmd.StdinPipe()
	if err == nil {
		m.Process, err = spawn.Start(cmd)
	}
	if err != nil {
		_ = reader.Close()
		return nil, fmt.Errorf("cannot start the member: %w", err)
	}
	go m.read()
	return m, nil
}

func (m *member) read() {
	defer close(m.lines)
	for lines := bufio.NewReaderSize(m.stdout, maxLine); ; {
		line, _, err := lines.ReadLine()
		if err != nil {
			return
		}
		m.lines <- string(line)
	}
}

func (m *member) Lines() <-chan string { return m.lines }
func (m *member) Pause()               { pauseGroup(m.PID()) }
func (m *member) Resume()              { resumeGroup(m.PID()) }

// Send writes a line. If the member has exited, the wait for its answer reports that.
func (m *member) Send(line string) { _, _ = fmt.Fprintln(m.stdin, line) }

// Stop kills the member and its children, and returns the end of its standard error.
func (m *member) Stop() (log string) {
	killGroup(m.PID())
	m.Kill()
	_ = m.stdout.Close()
	for range m.lines { // lets read return
	}
	return spawn.LastWords(m.log, logLines)
}
