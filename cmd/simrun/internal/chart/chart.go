// Package chart renders simrun's results as self-contained HTML pages with inline SVG. The pages run no script and
// load nothing.
package chart

import (
	"bytes"
	"embed"
	"html/template"
	"math"
	"time"
)

//go:embed *.html
var files embed.FS

var pages = template.Must(template.ParseFS(files, "*.html"))

func render(name string, data any) ([]byte, error) {
	var out bytes.Buffer
	err := pages.ExecuteTemplate(&out, name, data)
	return out.Bytes(), err
}

// axis maps times to horizontal positions.
type axis struct {
	from, to    time.Duration
	left, width float64
}

func (a axis) x(t time.Duration) float64 {
	share := float64(min(max(t, a.from), a.to)-a.from) / float64(a.to-a.from)
	return tenths(a.left + share*a.width)
}

func tenths(v float64) float64 { return math.Round(v*10) / 10 }

// mark is a labelled position on an axis.
type mark struct {
	X     float64
	Label string
}

// ticks returns at most nine marks, at multiples of 1, 2 or 5 times a power of ten.
func (a axis) ticks() (marks []mark) {
	step := time.Microsecond
	for i := 0; (a.to-a.from)/step > 8; i++ {
		if i%3 == 1 {
			step = step / 2 * 5
		} else {
			step *= 2
		}
	}
	for t := (a.from + step - 1).Truncate(step); t <= a.to; t += step {
		marks = append(marks, mark{a.x(t), t.String()})
	}
	return marks
}

// box is a rectangle of a chart. Title is its tooltip, and Label the text in it.
type box struct {
	X, Y, Width, Height float64
	Class, Title, Label string
}
