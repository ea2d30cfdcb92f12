package guest

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// This file finds single guests. The node does the searching, so that the answers do not grow with the cluster.

// ReadListed returns a guest as Read lists it, and whether its node is online.
func ReadListed(ctx context.Context, node string, conn transport.Conn, id int) (_ Guest, online bool, _ error) {
	d, answers, err := readDetail(ctx, node, conn, id, frame.InFamily(forms.Guests,
		pve.MembersFile.Read("members"),
		pve.RRDFile.Read("ha_rrd").Narrowed(fmt.Sprintf(`grep -aF /%d: "$f"`, id)),
		pve.UsersFile.Read("users").Narrowed(fmt.Sprintf(`sed -nE 's/^(pool:[^:]*:[^:]*:)([^:]*[^0-9:])?%d[^0-9].*/\1%[1]d:/p' "$f"`, id)),
	)...)
	if err != nil {
		return Guest{}, false, err
	}
	members, err := pve.ParseMembers(answers.Text("members"))
	reported := ha.ReportedGuest(pve.RRDGuests.Rows(string(answers.Text("ha_rrd")))[strconv.Itoa(id)])
	d.Name, d.Status = cmp.Or(d.Name, reported.Name), reported.Running
	for pool := range storage.ParsePools(answers.Text("users")) {
		d.Pool = pool
	}
	return d.Guest, (&Site{Members: members}).Online(d.Node), err
}

// ReadNamed returns the IDs of the guests whose configs have a name, also in a snapshot or a pending change.
func ReadNamed(ctx context.Context, conn transport.Conn, name string) (ids []int, _ error) {
	line := `^[[:space:]]*(host)?name[[:space:]]*[:=][[:space:]]*` + regexp.QuoteMeta(name) + `[[:space:]]*$`
	search := frame.Grep("-lE -e "+shellescape.Quote(line), "/etc/pve/nodes/*/qemu-server/*.conf /etc/pve/nodes/*/lxc/*.conf")
	answers, err := frame.Ask(ctx, conn, frame.Command(siteTimeout, frame.Read{Name: "named", Seconds: frame.GuestSeconds, Pmxcfs: true, Command: search}))
	if err != nil {
		return nil, err
	}
	files := answers.Get("named")
	if files.RC != 0 {
		return nil, fmt.Errorf("cannot search the guests' configs: exit %d", files.RC)
	}
	for file := range strings.FieldsSeq(string(files.Text)) {
		ids = lists.AppendNew(ids, number(strings.TrimSuffix(path.Base(file), ".conf"), 0))
	}
	return ids, nil
}
