package system

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// treeLimit bounds the paths of a tree, since each is a change in the plan and in the journal.
const treeLimit = 20000

const (
	treeTimeout = 10 * time.Minute
	// commandBytes bounds the names in one command, well below the kernel's limit for an argument.
	commandBytes = 32 << 10
)

// printEntry makes find print what parseEntries reads.
const printEntry = `-printf '%y:%m:%u:%g:%U:%G:%s\0%p\0%l\0'`

// listTree prints everything below $1 on its file system, and follows no link.
const listTree = `# list a tree
[ -d "$1" ] || exit 0
cd -- "$1" && find . -ignore_readdir_race -xdev -mindepth 1 ` + printEntry

// inspectNames prints those of some names below $1 that exist, and then the digests of the files in the same order.
const inspectNames = `# read the state of a tree
cd -- "$1" || exit
shift
count=$#
for name; do if [ -e "$name" ] || [ -L "$name" ]; then set -- "$@" "$name"; fi; done
shift "$count"
[ $# -eq 0 ] || { find "$@" -maxdepth 0 ` + printEntry + ` && find "$@" -maxdepth 0 -type f -exec sha256sum {} +; }`

// findUnmounted prints a line for each directory: the mount point above it where nothing is mounted, if there is one.
var findUnmounted = "# find unmounted directories\n" + safefile.Unmounted +
	`for directory; do if unmounted "$directory"; then printf '%s\n' "$bare"; else echo; fi; done`

var entryKinds = map[string]string{"f": "file", "d": "directory", "l": "link"}

// parseEntries adds the output of listTree or inspectNames to states, by relative name.
func parseEntries(states map[string]state, out string, summed bool) error {
	fields := strings.Split(out, "\x00")
	sums := fields[len(fields)-1]
	for entry := range slices.Chunk(fields[:len(fields)-1], 3) {
		f := strings.Split(entry[0], ":")
		if len(entry) != 3 || len(f) != 7 || !filepath.IsLocal(entry[1]) {
			return fmt.Errorf("unexpected output: %q", entry)
		}
		mode, ok := safefile.ParseMode(f[1])
		size, err := strconv.ParseInt(f[6], 10, 64)
		if err != nil || !ok {
			return fmt.Errorf("unexpected output: %q", entry)
		}
		s := state{kind: cmp.Or(entryKinds[f[0]], "other"), owner: f[2], group: f[3], uid: f[4], gid: f[5], target: entry[2]}
		if s.kind != "link" {
			s.mode = mode
		}
		if s.kind == "file" {
			s.size = size
		}
		if s.kind == "file" && summed {
			var line string
			line, sums, _ = strings.Cut(sums, "\n")
			s.sum, _, _ = strings.Cut(strings.TrimPrefix(line, `\`), " ") // the backslash marks an escaped name
			if len(s.sum) != 64 {
				return fmt.Errorf("no digest of %q", entry[1])
			}
		}
		states[path.Clean(entry[1])] = s
	}
	return nil
}

// readTree returns the state of everything below a directory, without digests.
func readTree(ctx context.Context, t module.Target, dir string) (map[string]state, error) {
	c := transport.Command{Script: listTree, Argv: []string{dir}, Timeout: treeTimeout}
	r, err := lookAtPath(ctx, t, c)
	states := map[string]state{}
	if err = cmp.Or(err, r.Err(c), parseEntries(states, string(r.Stdout), false)); err != nil {
		return nil, fmt.Errorf("cannot list %s: %w", dir, err)
	}
	return states, nil
}

// askAbout runs a script on any number of names in one round trip, and returns the output for each part of the names.
func askAbout(ctx context.Context, t module.Target, script string, first, names []string) (outputs []string, err error) {
	const mostNames = 200
	var reads []transport.Command
	size := commandBytes
	for i, name := range names {
		if size += len(name); size > commandBytes || i%mostNames == 0 {
			reads = append(reads, transport.Command{Script: script, Argv: slices.Clone(first), Timeout: treeTimeout})
			size = len(name)
		}
		last := &reads[len(reads)-1]
		last.Argv = append(last.Argv, name)
	}
	results, err := lookAll(ctx, t, reads)
	if err != nil {
		return nil, err
	}
	for i, r := range results {
		if err := r.Err(transport.Command{Script: reads[i].Script}); err != nil {
			return nil, err
		}
		outputs = append(outputs, string(r.Stdout))
	}
	return outputs, nil
}

// printable quotes a path that a terminal or JSON would alter.
func printable(name string) string {
	if utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl) {
		return name
	}
	return strconv.Quote(name)
}

// quotePath makes the path in the texts of a change printable.
func quotePath(c *module.Change, name string) {
	for _, text := range []*string{&c.ID, &c.Summary, &c.Shown} {
		*text = strings.Replace(*text, name, printable(name), 1)
	}
}
