package hardware

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// fsckFAT is fsck.fat -n on an EFI system partition, with the lines about its size (-v) or its files (-l) only.
func (l *Loader) fsckFAT(_ context.Context, p *machine.Proc) int {
	args := p.Args()
	if len(args) != 3 || args[0] != "-n" || !slices.Contains([]string{"-v", "-l"}, args[1]) {
		return p.Fail(2, "not simulated: anything but -n -v DEVICE and -n -l DEVICE")
	}
	p.Println("fsck.fat 4.2 (2021-01-31)")
	f := l.open(args[2])
	switch {
	case !l.exists(args[2]):
		return pvetool.Die(p, 6, "open: No such file or directory")
	case f == nil:
		return pvetool.Die(p, 1, "Logical sector size is zero.")
	}
	files, _ := f.disk.ReadDir("/") // its root is always there
	if args[1] == "-l" {
		p.Println("Checking file /")
		f.listAll(p, "/")
	}
	used := espClusters - f.free()/espClusterSize
	p.Printf("%10d bytes per cluster\n%s: %d files, %d/%d clusters\n", espClusterSize, args[2], len(files), used, espClusters)
	return 0
}

func (f *fat) listAll(p *machine.Proc, folder string) {
	files, _ := f.disk.ReadDir(folder) // a file has none
	for _, file := range files {
		p.Println("Checking file " + path.Join(folder, file.Name))
	}
	for _, file := range files {
		f.listAll(p, path.Join(folder, file.Name))
	}
}

// grubFstest reads a partition that is not mounted.
func (l *Loader) grubFstest(_ context.Context, p *machine.Proc) int {
	args := p.Args()
	if len(args) < 3 {
		return p.Fail(1, "not simulated: anything but DEVICE COMMAND FILE")
	}
	f, name := l.open(args[0]), args[2]
	if f == nil {
		return p.Fail(1, "error: cannot open `%s': unknown filesystem.", name)
	}
	content, err := f.disk.ReadFile(name)
	switch command := strings.Join(args[1:], " "); {
	case command == "ls -- -l /":
		l.listFiles(p, f)
	case args[1] != "cat" && args[1] != "cmp":
		return p.Fail(1, "not simulated: anything but cat, cmp and ls -- -l /")
	case err != nil:
		return p.Fail(1, "error: cannot open `%s': file `%[1]s' not found.", name)
	case args[1] == "cat":
		p.Printf("%s", content)
	case string(content) != l.text(args[len(args)-1]):
		return p.Fail(1, "error: unexpected end of file.")
	}
	return 0
}

// listFiles prints the top folder. A whole copy has the size that /boot reports, which may be that on a real node.
func (l *Loader) listFiles(p *machine.Proc, f *fat) {
	files, _ := f.disk.ReadDir("/") // its root is always there
	for _, file := range files {
		size, original := fmt.Sprint(file.Size), path.Join("/boot", file.Name)
		content, _ := f.disk.ReadFile("/" + file.Name) // a folder has none
		if file.Mode.IsDir() {
			size, file.Name = "DIR", file.Name+"/"
		} else if info, err := l.m.FS.Stat(original); err == nil && len(content) == len(l.text(original)) {
			size = fmt.Sprint(info.Size)
		}
		p.Printf("%-12s %s %s\n", size, file.ModTime.UTC().Format("20060102150405"), file.Name)
	}
	p.Println("")
}
