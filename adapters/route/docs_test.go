package route_test

import (
	"os"
	"strings"
	"testing"
)

// The Example needs a cluster. It is the manual's program, which tests/cluster runs against one.
func TestTheExampleIsTheProgramOfTheManual(t *testing.T) {
	example, err := os.ReadFile("example_test.go")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/build/routing.md")
	if err != nil {
		t.Fatal(err)
	}
	_, body, _ := strings.Cut(string(example), "func Example() {")
	if !strings.Contains(string(page), "func main() {"+body+"```") {
		t.Errorf("the page does not show the example:%s", body)
	}
}
