package main

import (
	"encoding/xml"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// A ratio above 1 is in favour of the first system, whether more is better or less.
func TestRatio(t *testing.T) {
	r := &report{Order: []string{"ours", "peer"}}
	slow, many := figure{What: "slow", Unit: "ms"}, figure{What: "many", Unit: "per second", Higher: true}
	r.add("ours", slow, 1, 3, 2)
	r.add("peer", slow, 10, 6, 4)
	r.add("ours", many, 300)
	r.add("peer", many, 100)
	r.finish()
	for i, want := range []float64{0, 3, 0, 3} {
		if got := r.Results[i].Ratio; got != want {
			t.Errorf("%s, %s: ratio %v, want %v", r.Results[i].What, r.Results[i].System, got, want)
		}
	}
}

func TestPlotIsDrawn(t *testing.T) {
	dir := t.TempDir()
	point := func(at, median float64) *result {
		return &result{System: "a <b>", figure: figure{What: "What", Unit: "s", By: "x", At: at}, Median: median}
	}
	if err := plot(dir, []*result{point(1, 5), point(64, 0), point(512, 700)}); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(filepath.Join(dir, "what-s-by-x.svg"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	circles := 0
	for d := xml.NewDecoder(f); ; {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if e, ok := token.(xml.StartElement); ok && e.Name.Local == "circle" {
			circles++
		}
	}
	if circles != 2 {
		t.Errorf("%d points are drawn, want the 2 that are not 0", circles)
	}
}
