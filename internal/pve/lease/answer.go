package lease

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// answer is what the script said on a host.
type answer struct {
	boot   string // id of the host's boot
	number int    // of the lease, if it is higher than the caller's
	alias  string // another name under which the run has this host's lease
	later  bool   // the cluster's lease was left out
	// local and cluster are how it stands there: ok, new, none or away; "" when nothing was said.
	local, cluster string
}

var errPowersOff = errors.New("is powering off under a deadline. When the power is back: pxrun apply cluster_start")

// verdict reads the answer of the script. A cluster lease that cannot be written is no hindrance: pmxcfs is away or
// without quorum while a cluster forms, and mending that must be possible. The files on the hosts stand meanwhile.
func (l *Locker) verdict(host, verb string, r transport.Result) (said answer, err error) {
	lines := strings.SplitAfter(string(r.Stdout), "\n")
	for i, line := range lines {
		place, word, _ := strings.Cut(strings.TrimSpace(line), " ")
		word, left, _ := strings.Cut(word, " ")
		file := l.cfg.Local + "/lease.json"
		switch place {
		case "boot":
			said.boot = word
			continue
		case "alias":
			said.alias = word
			continue
		case "number":
			said.number, _ = strconv.Atoi(word) // the script has checked it
			continue
		case "local":
			said.local = word
		case "cluster":
			said.cluster = word
			file = l.cfg.Pmxcfs + "/priv/pxrun-lease.json"
		default:
			continue
		}
		switch word {
		case "held":
			other := l.conflict(host, file, left, strings.Join(lines[i+1:], ""))
			other.inPmxcfs = place == "cluster"
			return said, other
		case "off":
			return said, fmt.Errorf("%s %w", host, errPowersOff)
		case "busy":
			return said, fmt.Errorf("%s: the lock on %s is still held: another run is active there, or a run was killed. "+
				"A stale lock expires within two minutes", host, file)
		case "away":
			if place == "local" {
				return said, fmt.Errorf("%s: %s cannot be written, or its folder is not owned by pxrun's user (check: ls -ld %s; df %s; if an unexpected user owns it, remove it as root: rm -r %s)", host, file, l.cfg.Local, l.cfg.Local, l.cfg.Local)
			}
		case "later":
			said.later = true
		}
	}
	if line := said.unknownLine(lines); line != "" && r.Exit == 0 {
		return said, unreadRefusal(host, unread.Output("sh", line), "ssh "+host+" true")
	}
	// If the script ended early, another run may have the cluster's lease.
	if said.local == "" || (said.cluster == "" && verb == "take") {
		return said, fmt.Errorf("%s: lease: no response to %s: %w", host, verb,
			errors.Join(r.Err(transport.Command{Argv: []string{"sh"}}), errors.New(strings.TrimSpace(string(r.Stderr)))))
	}
	return said, nil
}

// unreadRefusal names a lease that is not understood. Nothing can accept the problem, because another run may hold the lease.
func unreadRefusal(host string, cause *unread.Error, checkCommand string) *module.Refusal {
	u := forms.Unread{Error: cause, Weight: forms.Essential}
	problem := u.Problem(host)
	problem.Subject = "lease"
	return &module.Refusal{
		Host: host, Gate: "read the lease", Saw: u.Saw(), Want: forms.Want, Look: checkCommand, Fix: u.Remedy(), Problem: problem.Name(),
	}
}

// grants are the words with which the script lets a run go on.
var grants = []string{"ok", "new", "none", "away", "later"}

// unknownLine returns the first unknown line of an answer that lacks a known word for one of the two leases.
// A complete answer may have other lines, such as a login message.
func (a answer) unknownLine(lines []string) string {
	if slices.Contains(grants, a.local) && slices.Contains(grants, a.cluster) {
		return ""
	}
	for _, line := range lines {
		key, word, _ := strings.Cut(strings.TrimSpace(line), " ")
		isDetail := slices.Contains([]string{"", "boot", "alias", "number"}, key)
		if !isDetail && !slices.Contains(grants, word) {
			return line
		}
	}
	return ""
}
