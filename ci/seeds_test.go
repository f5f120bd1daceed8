package ci_test

import (
	"slices"
	"testing"
)

// unseeded returns the packages whose tests would let rapid choose a random seed.
func unseeded(pkgs []listed) (paths []string) {
	for _, p := range pkgs {
		imports := slices.Concat(p.TestImports, p.XTestImports)
		if slices.Contains(imports, "pgregory.net/rapid") && !slices.Contains(imports, module+"/internal/testkit/testseed/rapidseed") {
			paths = append(paths, p.ImportPath)
		}
	}
	return paths
}

func TestPropertyTestsAreSeeded(t *testing.T) {
	for _, path := range unseeded(listPackages(t, "./...")) {
		t.Errorf("%s uses rapid with a random seed: copy core/seed_test.go into the package", path)
	}
}

func TestAnUnseededPackageIsFound(t *testing.T) {
	found := unseeded([]listed{{ImportPath: "a", XTestImports: []string{"pgregory.net/rapid"}}, {ImportPath: "b"}})
	if !slices.Equal(found, []string{"a"}) {
		t.Errorf("found %q, want only a", found)
	}
}
