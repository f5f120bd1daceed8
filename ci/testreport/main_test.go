package main

import (
	"strings"
	"testing"
)

func TestResultsComeAsPackagesFinishAndOnlyFailuresKeepTheirOutput(t *testing.T) {
	const input = `not JSON
{"Action":"build-output","ImportPath":"broken","Output":"syntax error\n"}
{"Action":"output","Package":"killed","Test":"TestA","Output":"last words\n"}
{"Action":"output","Package":"slow","Test":"TestFails","Output":"got 1\n"}
{"Action":"output","Package":"slow","Test":"TestPasses","Output":"a log line\n"}
{"Action":"pass","Package":"slow","Test":"TestPasses"}
{"Action":"output","Package":"slow","Test":"TestHangs","Output":"panic: test timed out\n"}
{"Action":"output","Package":"slow","Test":"TestFails","Output":"=== CONT  TestFails\n"}
{"Action":"output","Package":"slow","Test":"TestFails","Output":"--- FAIL\n"}
{"Action":"fail","Package":"slow","Test":"TestFails"}
{"Action":"output","Package":"quick","Output":"PASS\n"}
{"Action":"output","Package":"quick","Output":"ok quick\n"}
{"Action":"pass","Package":"quick"}
{"Action":"output","Package":"slow","Output":"FAIL slow\n"}
{"Action":"fail","Package":"slow"}`
	const want = "not JSON\nsyntax error\nok quick\ngot 1\n--- FAIL\npanic: test timed out\nFAIL slow\nlast words\n"
	var got strings.Builder
	if err := report(strings.NewReader(input), &got); err != nil || got.String() != want {
		t.Errorf("got %q and %v, want %q", &got, err, want)
	}
}
