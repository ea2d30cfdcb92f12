package system

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// state is what stands at a path of a host.
type state struct {
	path         string // with the links to its directory resolved
	kind         string // file, directory, link, other, absent
	mode         fs.FileMode
	owner, group string
	uid, gid     string
	size         int64
	sum          string
	target       string // of a link
	full         bool   // a directory with something in it
	unmounted    string // a mount point above it where nothing is mounted
	noFolder     bool   // the directory above it cannot be entered
	hasCopy      bool   // a backup lies beside it
	mayBeKey     bool   // see noteKeys
	shared       bool   // other hosts may see the same path

	// These spare each path of a tree reads of its own.
	old           *oldFile // its text, if that has been read
	ownersChecked bool     // the task's owner and group are known to exist in time

	// The rest is set where the state is that after earlier tasks. A mode, owner or digest is then empty if it is not known.
	rewritten bool   // the content is not that on the host now
	doubt     string // why the run may find another state
}

// readFileState tells everything about one path in one read. Scripts of several lines begin with a comment, since their
// first line is what traces show. Its arguments: the path, and whether the digest is wanted. Every task on a file sends it,
// so it spares its programs the loading of a locale, and the last one a fork.
var readFileState = "# read the state of a path\n" + noteUnmounted + shares.Need + `p=${1%/} LC_ALL=C
need_shares "${p%/*}/"
note "${p%/*}"
if cd -P -- "${p%/*}/" 2>/dev/null; then printf 'in %s\n' "$PWD"; fi
if [ -f "$p.pxrun~" ]; then echo copy beside; fi
` + noteKeys + noteShare + `p=$1
if [ -L "$p" ]; then echo link; stat -c '%a %U %G %u %g %s' "$p" && readlink "$p"
elif [ -d "$p" ]; then echo directory; stat -c '%a %U %G %u %g %s' "$p" && ls -A "$p" | head -n 1
elif [ -f "$p" ]; then echo file; stat -c '%a %U %G %u %g %s' "$p" && if [ "$2" = yes ]; then exec sha256sum <"$p"; fi
elif [ -e "$p" ]; then echo other; stat -c '%a %U %G %u %g %s' "$p"
else echo absent; fi
`

// probe reads the state. A hung pmxcfs must not hold the whole plan up.
func (a fileArgs) probe() transport.Command {
	sum := "no"
	if a.State == "file" {
		sum = "yes"
	}
	c := transport.Command{Script: readFileState, Argv: []string{a.Path, sum}}
	if a.Recursive || a.copiesTree() { // a final slash would follow a link
		c.Argv[0] = path.Clean(a.Path)
	}
	if onPmxcfs(a.Path) {
		c.Timeout = 10 * time.Second
	}
	return c
}

func readState(ctx context.Context, t module.Target, c transport.Command) (state, error) {
	r, err := lookAtPath(ctx, t, c)
	if err == nil {
		err = r.Err(c)
	}
	if err != nil {
		return state{}, fmt.Errorf("cannot inspect %s: %w", c.Argv[0], err)
	}
	if err := needShares(c.Argv[0], r.Stdout); err != nil {
		return state{}, err
	}
	point, out := cutNote(string(r.Stdout), "unmounted")
	dir, out := cutNote(out, "in")
	copied, out := cutNote(out, "copy")
	keys, out := cutNote(out, "keys")
	share, out := cutNote(out, "share")
	s, err := parseState(out, c.Argv[1] == "yes")
	if err != nil {
		return state{}, fmt.Errorf("cannot inspect %s: %w", c.Argv[0], err)
	}
	s.unmounted, s.hasCopy, s.noFolder = point, copied != "", dir == ""
	s.path = path.Join(cmp.Or(dir, path.Dir(path.Clean(c.Argv[0]))), path.Base(c.Argv[0]))
	s.mayBeKey = keys != "" || storageKey.MatchString(s.path)
	s.shared = share != "" || forecast.MayBeShared(s.path)
	return s, nil
}

// parseState reads what readFileState prints.
func parseState(out string, summed bool) (state, error) {
	kind, rest, _ := strings.Cut(out, "\n")
	if kind == "absent" {
		return state{kind: kind}, nil
	}
	line, rest, _ := strings.Cut(rest, "\n")
	f := strings.Fields(line)
	if len(f) != 6 {
		return state{}, fmt.Errorf("unexpected output: %q", out)
	}
	mode, ok := safefile.ParseMode(f[0])
	size, err := strconv.ParseInt(f[5], 10, 64)
	if err != nil || !ok {
		return state{}, fmt.Errorf("unexpected output: %q", line)
	}
	s := state{kind: kind, mode: mode, owner: f[1], group: f[2], uid: f[3], gid: f[4], size: size}
	rest = strings.TrimSuffix(rest, "\n")
	switch kind {
	case "link":
		s.mode, s.size, s.target = 0, 0, rest
	case "directory":
		s.size, s.full = 0, rest != ""
	case "file":
		s.sum, _, _ = strings.Cut(rest, " ")
		if summed && len(s.sum) != 64 {
			return state{}, fmt.Errorf("no digest in %q", out)
		}
	case "other":
	default:
		return state{}, fmt.Errorf("unexpected output: %q", out)
	}
	return s, nil
}
