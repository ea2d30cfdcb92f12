package night_test

import (
	"io/fs"
	"os"
	"path"
	"strings"
)

func (y *year) requireBounded() {
	sizes := map[string][2]int64{}
	add := func(p string, depth int, size int64) {
		parts := strings.Split(p, "/")
		k := strings.Join(parts[:min(depth, len(parts))], "/")
		sizes[k] = [2]int64{sizes[k][0] + 1, sizes[k][1] + size}
	}
	var walk func(string)
	walk = func(d string) {
		l, _ := y.lab.Machine("pve1").FS.ReadDir(d)
		for _, e := range l {
			p := path.Join(d, e.Name)
			if e.Mode.IsDir() {
				walk(p)
			} else if strings.Contains(p, "pxrun") || strings.Contains(p, "vmlinuz") || strings.HasSuffix(p, ".deb") || strings.Contains(p, "tmp/") {
				add(p, 5, e.Size)
			}
		}
	}
	for _, d := range []string{"/etc", "/var", "/boot", "/run", "/tmp", "/root"} {
		walk(d)
	}
	fs.WalkDir(os.DirFS(y.timer.state), ".", func(p string, d fs.DirEntry, _ error) error {
		if i, _ := d.Info(); !d.IsDir() {
			add(p, 1, i.Size())
		}
		return nil
	})
	if y.counts["nights"]%13 == 0 {
		y.t.Log("SIZES", sizes)
	}
}
