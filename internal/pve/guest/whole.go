package guest

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// ReadWhole is Read with the guests' whole configs, by ID, and without the cluster's statistics. If IDs are given, it reads
// only these guests, at a cost that does not grow with the cluster. The configs hold password hashes.
func ReadWhole(ctx context.Context, node string, conn transport.Conn, ids ...int) (*Site, map[int]string, error) {
	answers, err := frame.Ask(ctx, conn, WholeProbe(ids...))
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the guests from %s: %w", node, err)
	}
	s, texts := siteOf(node, answers), splitConfigs(answers.Get("configs").Text)
	if _, unread := s.Unread["configs"]; unread { // the reason is known, and no guest has moved
		return s, texts, nil
	}
	listed := answers.Get("listed")
	if listed.RC > 1 { // 1 is grep without a match
		s.Unread["configs"] = "the list of guests cannot be read: " + answers.Unread("listed")["listed"]
		return s, texts, nil
	}
	for word := range strings.FieldsSeq(string(listed.Text)) {
		if id, err := strconv.Atoi(strings.Trim(word, `":`)); err == nil && texts[id] == "" {
			s.Unread["configs"] = fmt.Sprintf("guest %d was migrated or created while the guest configs were being read", id)
		}
	}
	return s, texts, nil
}

// WholeProbe is the command that ReadWhole runs.
func WholeProbe(ids ...int) transport.Command {
	names, pattern := []string{"*"}, "[0-9]+"
	if len(ids) > 0 {
		names = lists.Map(ids, strconv.Itoa)
		pattern = "(" + strings.Join(names, "|") + ")"
	}
	var files string
	for _, name := range names {
		files += fmt.Sprintf(" /etc/pve/nodes/*/qemu-server/%[1]s.conf /etc/pve/nodes/*/lxc/%[1]s.conf", name)
	}
	left := []string{"configs", "ha_time", "ha_commands", "ha_lrm", "ha_guests", "ha_rrd"}
	return frame.Command(siteTimeout, append(
		slices.DeleteFunc(slices.Clone(reads), func(r frame.Read) bool { return slices.Contains(left, r.Name) }),
		frame.Read{Name: "listed", Seconds: readSeconds, Pmxcfs: true, Command: `grep -oE '"` + pattern + `":' /etc/pve/.vmlist`},
		frame.Read{
			Name: "configs", Family: forms.Guests, Seconds: frame.GuestSeconds, Pmxcfs: true,
			Command: `sh -c 'head -v -n 100000` + files + ` 2>/dev/null; echo; echo "==> end"'`,
		},
	)...)
}

// splitConfigs takes the output of head apart, byte for byte: a config's digest is that of its file. An empty file counts as
// one empty line.
func splitConfigs(text []byte) map[int]string {
	texts := map[int]string{}
	for part := range strings.SplitSeq("\n"+string(text), "\n==> ") {
		header, body, _ := strings.Cut(part, "\n")
		if m := confHeader.FindStringSubmatch(header); m != nil {
			if body == "" {
				body = "\n"
			}
			texts[number(m[3], 0)] = body
		}
	}
	return texts
}
