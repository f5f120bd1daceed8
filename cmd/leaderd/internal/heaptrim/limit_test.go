package heaptrim

import (
	"math"
	"os"
	"testing"
	"testing/fstest"
)

func TestTheLowestMemoryLimitCounts(t *testing.T) {
	const groups, v2 = "proc/self/cgroup", "sys/fs/cgroup/"
	const v1 = v2 + "memory/"
	for name, c := range map[string]struct {
		files map[string]string
		want  uint64
	}{
		"another system":    {nil, math.MaxUint64},
		"a small machine":   {map[string]string{"proc/meminfo": "MemTotal:   2 kB\nMemFree: 1 kB\n", groups: "0::/\n", v2 + "memory.max": "9000\n"}, 2048},
		"a container":       {map[string]string{groups: "0::/\n", v2 + "memory.max": "500\n", v2 + "memory.high": "max\n"}, 500},
		"a throttled unit":  {map[string]string{groups: "0::/a/b\n", v2 + "a/b/memory.max": "500\n", v2 + "a/b/memory.high": "400\n"}, 400},
		"a limited parent":  {map[string]string{groups: "0::/a/b\n", v2 + "a/b/memory.max": "max\n", v2 + "a/memory.max": "300\n"}, 300},
		"a limited sibling": {map[string]string{groups: "0::/a/b\n", v2 + "a/c/memory.max": "300\n"}, math.MaxUint64},
		"cgroup v1":         {map[string]string{groups: "5:cpu:/b\n4:memory:/a\n", v1 + "a/memory.limit_in_bytes": "200\n", v1 + "b/memory.limit_in_bytes": "1\n"}, 200},
		"a container on v1": {map[string]string{groups: "4:memory:/docker/id\n", v1 + "memory.limit_in_bytes": "100\n"}, 100},
		"damaged files":     {map[string]string{"proc/meminfo": "MemTotal:", groups: "\n0::../..\nx", v2 + "memory.max": "-1"}, math.MaxUint64},
	} {
		root, files := t.TempDir(), fstest.MapFS{}
		for file, text := range c.files {
			files[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if err := os.CopyFS(root, files); err != nil {
			t.Fatal(err)
		}
		if got := memoryLimit(root); got != c.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, c.want)
		}
	}
}
