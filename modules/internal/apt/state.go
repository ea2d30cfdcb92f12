package apt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// State is what a host knows about packages.
type State struct {
	Installed map[string]string // name to version
	Policy    map[string]packages.Policy
	Residual  []string // removed, with their configuration left
	// Unfinished are on the disk and not set up, with dpkg's word for it, such as "unpacked" or "half-configured".
	Unfinished  map[string]string
	Interrupted bool
	// ListAge is how old the package lists are. Lists from before the last change of the repositories count as very old.
	ListAge time.Duration
}

// Stale reports whether the lists should be refreshed before anything is installed.
func (s State) Stale() bool { return s.ListAge > cacheValid }

func (s State) versionsOf(names []string, removing bool) map[string]any {
	m := map[string]any{}
	for _, name := range names {
		m[name] = nil
		if v, ok := s.Installed[name]; ok {
			m[name] = v
		} else if slices.Contains(s.Residual, name) {
			m[name] = "configuration files"
		} else if state := s.Unfinished[name]; state != "" && removing {
			m[name] = state
		}
	}
	return m
}

// readState asks dpkg, and where the newest version matters apt-cache. Its arguments: whether to ask apt-cache, the
// directory of the lists, the directory of apt's configuration, and the packages.
const readState = `# read the state of packages
policy=$1; lists=$2; apt=$3; shift 3
for f in /var/lib/dpkg/updates/[0-9]*; do if [ -e "$f" ]; then echo interrupted; break; fi; done
fetched=$(stat -c %Y "$lists" 2>/dev/null || echo 0)
changed=$(stat -c %Y "$apt/sources.list" "$apt/sources.list.d" "$apt/sources.list.d"/* 2>/dev/null | sort -n | tail -n 1)
if [ "${changed:-0}" -gt "$fetched" ]; then fetched=0; fi
echo "age $(($(date +%s) - fetched))"
dpkg-query -W -f '${db:Status-Status} ${Package} ${Version}\n' "$@" 2>/dev/null | sed 's/^/dpkg /'
if [ "$policy" = yes ]; then echo "#policy"; apt-cache policy "$@"; fi
`

// Probe is the read that Plan and Read make.
func (r Request) Probe() transport.Command {
	policy := "no"
	if r.State == Latest {
		policy = "yes"
	}
	return transport.Command{Script: readState, Argv: append([]string{policy, listsDir, aptDir}, r.Names...)}
}

// Read reads what a host knows about the packages of a request.
func Read(ctx context.Context, t module.Target, host string, r Request) (State, error) {
	result, err := members.Exec(ctx, t, host, r.Probe())
	if err != nil {
		return State{}, fmt.Errorf("cannot inspect the packages: %w", err)
	}
	return ParseState(string(result.Stdout))
}

// ParseState reads what the script of Probe prints.
func ParseState(out string) (State, error) {
	s := State{Installed: map[string]string{}, Policy: packages.ParsePolicy(out), Unfinished: map[string]string{}}
	if err := forms.AptState(out); err != nil {
		return s, err
	}
	aged := false
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		switch {
		case len(f) == 0:
		case f[0] == "interrupted":
			s.Interrupted = true
		case f[0] == "age" && len(f) == 2:
			seconds, err := strconv.ParseInt(f[1], 10, 64)
			if err != nil {
				return s, fmt.Errorf("the age of the package lists cannot be parsed: %q", f[1])
			}
			s.ListAge, aged = time.Duration(min(max(seconds, 0), 1<<31))*time.Second, true
		case f[0] == "dpkg" && len(f) >= 4 && f[1] == "installed":
			s.Installed[f[2]] = f[3]
		case f[0] == "dpkg" && len(f) >= 4 && f[1] == "config-files":
			s.Residual = append(s.Residual, f[2])
		case f[0] == "dpkg" && len(f) >= 3 && f[1] != "not-installed":
			s.Unfinished[f[2]] = f[1]
		}
	}
	if !aged {
		return s, errors.New("the host did not report the age of its package lists")
	}
	return s, nil
}
