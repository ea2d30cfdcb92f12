package hardware

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/vfs"
)

const (
	environmentHeader = "# GRUB Environment Block\n"
	environmentSize   = 1024
)

// grubRun is GRUB while it reads custom.cfg. It knows one command on each line, and reaches no disk but the ESP.
type grubRun struct {
	esp       *vfs.Tree
	uuid      string
	variables map[string]string
	// entries are the kernels' command lines, by the IDs of their menu entries.
	entries map[string]string
}

// customChoice is the entry that custom.cfg adds and makes the default; line is "" if there is none.
func (l *Loader) customChoice(f *fat) (kernel, line string) {
	text, _ := l.m.FS.ReadFile("/boot/grub/custom.cfg") // most nodes have none
	if l.esp() {
		text, _ = f.disk.ReadFile("/grub/custom.cfg")
	}
	g := grubRun{esp: f.disk, uuid: f.uuid, variables: map[string]string{}, entries: map[string]string{}}
	g.read(string(text))
	line = g.entries[g.variables["default"]]
	image, _, _ := strings.Cut(line, " ")
	return strings.TrimPrefix(path.Base(image), "vmlinuz-"), line
}

func (g grubRun) read(script string) {
	var conditions []bool
	entry := ""
	for line := range strings.Lines(script) {
		words := strings.Fields(strings.TrimSuffix(strings.TrimSpace(line), "; then"))
		reached := !slices.Contains(conditions, false)
		switch {
		case len(words) == 0:
		case words[0] == "menuentry":
			entry = words[slices.Index(words, "--id")+1]
		case words[0] == "}":
			entry = ""
		case entry != "":
			if words[0] == "linux" && reached {
				g.entries[entry] = strings.Join(words[1:], " ")
			}
		case words[0] == "if":
			conditions = append(conditions, reached && g.run(words[1:]))
		case words[0] == "fi":
			conditions = conditions[:max(len(conditions)-1, 0)]
		case reached:
			g.run(words)
		}
	}
}

func (g grubRun) run(words []string) bool {
	var a, b string
	line := os.Expand(strings.Join(words, " "), func(name string) string { return g.variables[name] })
	is := func(format string, into ...any) bool {
		_, err := fmt.Sscanf(line, format, into...)
		return err == nil
	}
	switch {
	case is("set %s", &a):
		name, value, _ := strings.Cut(a, "=")
		g.variables[name] = value
		return true
	case is("search --no-floppy --fs-uuid --set=%s %s", &a, &b) && b == g.uuid:
		g.variables[a] = "hd0,gpt2"
		return true
	case is("[ %q = %s ]", &a, &b):
		return a == b
	case is("[ -s (hd0,gpt2)%s ]", &a):
		content, _ := g.esp.ReadFile(a)
		return len(content) > 0
	case is("load_env -f (hd0,gpt2)%s %s", &a, &b):
		_, value, ok := g.stored(a, b)
		g.variables[b] = value
		return ok
	case is("save_env -f (hd0,gpt2)%s %s", &a, &b):
		block, value, ok := g.stored(a, b)
		block = strings.Replace(block, b+"="+value, b+"="+g.variables[b], 1)
		return ok && g.esp.WriteFile(a, []byte(block), 0o644) == nil
	}
	return false
}

// stored reads a variable from an environment block.
func (g grubRun) stored(file, name string) (block, value string, ok bool) {
	content, _ := g.esp.ReadFile(file) // then it is invalid
	block = string(content)
	if len(block) != environmentSize || !strings.HasPrefix(block, environmentHeader) {
		return "", "", false
	}
	_, rest, ok := strings.Cut(block, "\n"+name+"=")
	value, _, _ = strings.Cut(rest, "\n")
	return block, value, ok
}
