package fence

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// namedFormat starts a file of marks whose first line names its format. Release 0.1 wrote format 1: the number, a
// checksum of the following lines, and then one line "FENCE SCOPE" for each scope.
const namedFormat = "leadership-marks "

var errUnknownFormat = errors.New("unknown file format")

// parseNamedFormat reads what follows [namedFormat].
func parseNamedFormat(data []byte) (map[string]uint64, error) {
	header, body, complete := bytes.Cut(data, []byte("\n"))
	format, checksum, _ := strings.Cut(string(header), " ")
	if complete && format == journalFormat {
		return parseJournal(checksum, body)
	}
	if n, err := strconv.ParseUint(format, 10, 32); err == nil && n > 1 {
		return nil, fmt.Errorf("%w %s%d", errUnknownFormat, namedFormat, n)
	}
	if !complete || format != "1" || checksum != fmt.Sprintf("%08x", crc32.Checksum(body, castagnoli)) {
		return nil, errors.New("the file is damaged: its checksum does not match")
	}
	return parseLines(body)
}

// parseLines reads lines of the form "FENCE SCOPE". If a scope has several, the highest token counts.
func parseLines(body []byte) (map[string]uint64, error) {
	marks := map[string]uint64{}
	for line := range strings.Lines(string(body)) {
		number, scope, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		fence, err := strconv.ParseUint(number, 10, 64)
		if err != nil || scope == "" {
			return nil, fmt.Errorf("the file is damaged: invalid line %.80q", line)
		}
		marks[scope] = max(marks[scope], fence)
	}
	return marks, nil
}
