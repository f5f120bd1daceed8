package controller

import (
	"strings"
	"testing"
)

func TestAProgramCannotWrapAControllerOfAPlainManager(t *testing.T) {
	defer func(was bool) { inTest = was }(inTest)
	inTest = false
	if err := Complete(nil, nil, nil); err == nil || !strings.Contains(err.Error(), "NewManager") {
		t.Errorf("got %v, want advice to use NewManager", err)
	}
}
