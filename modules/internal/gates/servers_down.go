package gates

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

var drainRecordRead = frame.Read{Name: "drain_record", Seconds: readSeconds, Command: "cat " + drainrecord.File}

// DownForDrains is what an unfinished drain has taken down with some guests.
type DownForDrains struct {
	roles []infra.Role
	// Storages include those that are built on another, and mounted shares under the names that their problems have.
	Storages []string
}

// ReadDownForDrains reads the drain records of some nodes. A record that cannot be read explains nothing, and causes a warning.
func ReadDownForDrains(ctx context.Context, t module.Target, nodes []string) (down DownForDrains) {
	all := wait.All(nodes, 64, func(node string) (answers frame.Answers) {
		if conn, err := t.Conn(ctx, node); err == nil {
			answers, _ = frame.Ask(ctx, conn, probe([]frame.Read{drainRecordRead, health.StorageConfigRead}))
		}
		return answers
	})
	for i, answers := range all {
		if !answers.Has(drainRecordRead.Name) {
			continue // a node that does not answer is a problem of its own
		}
		roles, err := rolesDown(answers.Get(drainRecordRead.Name))
		if err != nil {
			t.Warn(nodes[i], fmt.Sprintf("cannot determine whether a drain stopped an infrastructure guest: cannot read %s: %v", drainrecord.File, err))
		}
		site := &guest.Site{Storages: storage.ParseStorages(answers.Text(health.StorageConfigRead.Name))}
		together := infra.New(site, infra.Roles{0: roles})
		down.roles = append(down.roles, roles...)
		for _, m := range together.Mounts(0) {
			down.Storages = append(down.Storages, strings.TrimPrefix(m.Path, "/mnt/pve/"))
		}
		for _, node := range nodes {
			down.Storages = append(down.Storages, together.Storages(0, node)...)
		}
	}
	return down
}

func rolesDown(drainRecord frame.Answer) (roles []infra.Role, _ error) {
	text, why := drainRecord.Found()
	if why != "" {
		return nil, errors.New(why)
	}
	if drainRecord.RC != 0 {
		return nil, nil // the node is not drained
	}
	record, err := drainrecord.Parse(text)
	if err != nil {
		return nil, err
	}
	for _, g := range record.Guests {
		if g.DownWithNode() {
			roles = append(roles, g.Serves...)
		}
	}
	return roles, nil
}

// FollowsFromServers reports whether the outage of a guest can cause a problem.
func FollowsFromServers(p checks.Problem) bool {
	return slices.Contains([]string{"storage", "qdevice", "time"}, p.Check)
}

// Explains reports whether a problem lasts only until the drained node is back.
func (d DownForDrains) Explains(p checks.Problem) bool {
	switch p.Check {
	case "storage":
		return slices.Contains(d.Storages, p.Subject) || (p.Subject == "unread" && len(d.Storages) > 0)
	case "qdevice":
		return slices.Contains(d.roles, infra.QDevice)
	case "time":
		return p.Level <= 1 && (slices.Contains(d.roles, infra.Gateway) || slices.Contains(d.roles, infra.DNS))
	}
	return slices.ContainsFunc(p.Causes, d.Explains)
}
