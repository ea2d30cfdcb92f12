package night_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// bound limits the files that match a pattern. The first bound that matches a file counts it.
type bound struct {
	name       string
	pattern    *regexp.Regexp
	files, kib int
}

// keptWeeks covers the 90 days for which records and output are kept.
const keptWeeks = 15

// nodeBounds do not depend on the age of the cluster. The lab's packages and kernels are tiny.
var nodeBounds = []bound{
	{"kernels", regexp.MustCompile(`^/boot/vmlinuz-`), 4, 64},
	{"downloaded packages", regexp.MustCompile(`^/var/cache/.*\.deb$`), 20, 64},
	{"kept packages", regexp.MustCompile(`^/var/lib/pxrun/wayback/`), 70, 64},
	{"records of runs", regexp.MustCompile(`^/var/lib/pxrun/runs/`), 2 * keptWeeks, 1024 * keptWeeks},
	{"logs", regexp.MustCompile(`^/var/log/pxrun/`), 21, 64},
	{"the board", regexp.MustCompile(`/pxrun-schedules\.json$`), 1, 16},
	{"other files in /etc/pve", regexp.MustCompile(`^/etc/pve/.*pxrun`), 8, 32},
	{"other files on a node", regexp.MustCompile(`pxrun|/tmp/`), 40, 256},
}

// stateBounds allow one journal for each night. A year does not reach the archive's limit, which package journal tests.
func stateBounds(nights int) []bound {
	return []bound{
		{"state: output", regexp.MustCompile(`^(runs|archive)/\w+/hosts/`), 5 * keptWeeks, 2048 * keptWeeks},
		{"state: journals", regexp.MustCompile(`^(runs|archive)/`), 6 * nights, 1024 * nights},
		{"state: other files", regexp.MustCompile(``), 24, 128},
	}
}

func (y *year) checkGrowth(nights int) {
	for _, node := range y.awake() {
		sizes := map[string]int64{}
		for _, dir := range []string{"/boot", "/etc", "/root", "/run", "/tmp", "/var"} {
			y.addSizes(sizes, node, dir)
		}
		y.checkBounds(nodeBounds, sizes)
	}
	sizes := map[string]int64{}
	require.NoError(y.t, fs.WalkDir(os.DirFS(y.timer.state), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		require.NoError(y.t, err)
		sizes[name] = info.Size()
		return nil
	}))
	if _, err := os.Stat(path.Join(y.timer.state, "runs")); err == nil {
		require.Contains(y.t, sizes, "archive-limit")
	}
	y.checkBounds(stateBounds(nights), sizes)
}

func (y *year) addSizes(sizes map[string]int64, node, dir string) {
	entries, _ := y.lab.Machine(node).FS.ReadDir(dir) // a daemon may have removed it
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if e.Mode.IsDir() {
			y.addSizes(sizes, node, name)
		} else {
			sizes[name] = e.Size
		}
	}
}

func (y *year) checkBounds(bounds []bound, sizes map[string]int64) {
	for _, b := range bounds {
		var names []string
		var bytes int64
		for name, size := range sizes {
			if b.pattern.MatchString(name) {
				names = append(names, name)
				bytes += size
				delete(sizes, name)
			}
		}
		y.checkPeak(b.name+", files", len(names), b.files, names)
		y.checkPeak(b.name+", KiB", int(bytes>>10), b.kib, names)
	}
}

func (y *year) checkPeak(what string, value, limit int, files []string) {
	y.peaks[what] = max(y.peaks[what], value)
	assert.LessOrEqual(y.t, value, limit, "%s: %s", what, files)
}
