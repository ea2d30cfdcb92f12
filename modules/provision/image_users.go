package provision

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// imageUser is an option of a guest, or of one of its snapshots, that names a file.
type imageUser struct {
	id        int
	node, key string
	// renews says that the file is part of the identity of the guest's cloud-init instance.
	renews bool
}

var usersScript = `volume=$1
for d in /etc/pve/nodes/*; do
	[ -d "$d" ] || exit 2
	` + frame.Glob(`"$d"/qemu-server/*.conf "$d"/lxc/*.conf`) + `
	[ $# = 0 ] || grep -HF -e "$volume" "$@" || [ $? = 1 ] || exit 2
done`

// readImageUsers lists the guests that use a volume, without those that an earlier task removes.
func readImageUsers(ctx context.Context, t module.Target, node, volume string) ([]imageUser, error) {
	r, err := members.Try(ctx, t, node, transport.Command{Script: usersScript, Argv: []string{volume}})
	if err != nil {
		return nil, err
	}
	if r.Exit != 0 {
		return nil, fmt.Errorf("%s: cannot read the guests in /etc/pve/nodes: exit %d: %s", node, r.Exit, strings.TrimSpace(string(r.Stderr)))
	}
	return slices.DeleteFunc(parseImageUsers(string(r.Stdout), volume), func(u imageUser) bool {
		return u.plannedFor(t, module.Delete)
	}), nil
}

func (u imageUser) plannedFor(t module.Target, action module.Action) bool {
	id := fmt.Sprint("guest/", u.id)
	return forecast.Of(t).Some(func(c forecast.Change) bool { return c.ID == id && c.Action == action })
}

var optionLine = lazy.Compile(`(?m)^/etc/pve/nodes/([^/]+)/[a-z-]+/(\d+)\.conf:([a-z0-9_]+):\s*(.*)$`)

func parseImageUsers(found, volume string) []imageUser {
	var users []imageUser
	for _, m := range optionLine.FindAllStringSubmatch(found, -1) {
		u := imageUser{node: m[1], key: m[3]}
		u.id, _ = strconv.Atoi(m[2])
		words := strings.FieldsFunc(m[4], func(r rune) bool { return r == ',' || r == '=' || r == ' ' })
		if !slices.Contains(words, volume) {
			continue
		}
		if parts := config.ParseProperties(m[4], ""); u.key == "cicustom" {
			// Proxmox VE derives the instance's ID from user and network data, unless a meta snippet gives it.
			u.renews = parts["meta"] == volume || parts["meta"] == "" && (parts["user"] == volume || parts["network"] == volume)
		}
		users = lists.AppendNew(users, u)
	}
	slices.SortStableFunc(users, func(a, b imageUser) int { return a.id - b.id })
	return users
}

// renewedBy lists the VMs that see a new cloud-init instance if the copy at a place changes.
func renewedBy(p imagePlace, users []imageUser) string {
	var ids []string
	for _, u := range users {
		if u.renews && (p.shared || u.node == p.node) {
			ids = append(ids, fmt.Sprint("vm ", u.id))
		}
	}
	return strings.Join(slices.Compact(ids), ", ")
}
