package registry_test

import (
	"testing"

	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
	_ "github.com/omnirelay/leadership/internal/testkit/testseed/rapidseed"
)

func TestMain(m *testing.M) { registrytest.Main(m) }
