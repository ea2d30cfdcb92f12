// Package rights finds undeclared access: users, keys and permissions that exist although no task in any of the site's
// runbooks declares them (ADR 120). Modules define what counts as a right; this package depends on no module.
package rights

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// Right is one piece of access that no task declares.
type Right struct {
	// Object identifies it, as the ID of a change does: "user/ann@pve".
	Object  string `json:"object"`
	Cluster string `json:"cluster,omitempty"`
	// Hosts is empty for a right in Proxmox VE.
	Hosts []string `json:"hosts,omitempty"`
	// Text says who holds it, and what it allows.
	Text string `json:"text"`
	// RevokedBy is the module whose task would revoke it. It is "" if none would, and Stays then says why.
	RevokedBy string `json:"revoked_by,omitempty"`
	Stays     string `json:"stays,omitempty"`
	// Doubt names a runbook that may declare the right, with values that are known only when that runbook runs.
	Doubt string `json:"may_be_declared_by,omitempty"`
	// Grave means that the holder of this right can gain every other right.
	Grave bool `json:"grave,omitempty"`
}

// Unread is the Object of an entry that stands for a read which has failed.
const Unread = "unknown"

// Revocable reports whether a task that revokes undeclared access would revoke this right.
func (r Right) Revocable() bool { return r.RevokedBy != "" && r.Doubt == "" }

// Line formats the right for a list.
func (r Right) Line() string {
	text := r.Text
	if len(r.Hosts) > 0 {
		text = strings.Join(r.Hosts, ", ") + ": " + text
	}
	switch {
	case r.Doubt != "":
		return text + "; runbook " + r.Doubt + " may declare this access"
	case r.Stays != "":
		return text + "; " + r.Stays
	}
	return text
}

// Map returns the right with its free texts passed through a function, such as a redactor.
func (r Right) Map(text func(string) string) Right {
	r.Object, r.Text = text(r.Object), text(r.Text)
	r.RevokedBy, r.Stays, r.Doubt = text(r.RevokedBy), text(r.Stays), text(r.Doubt)
	return r
}

// List merges lists of rights. It combines equal rights on several hosts, and puts the Grave rights first.
func List(parts ...[]Right) (all []Right) {
	places := map[[4]string]int{}
	for _, r := range slices.Concat(parts...) {
		key := [4]string{r.Cluster, r.Text, r.Stays, r.Doubt}
		if i, seen := places[key]; seen {
			all[i].Hosts = lists.AppendNew(slices.Clone(all[i].Hosts), r.Hosts...)
			continue
		}
		places[key] = len(all)
		all = append(all, r)
	}
	grave := lists.Filter(all, func(r Right) bool { return r.Grave })
	return append(grave, lists.Filter(all, func(r Right) bool { return !r.Grave })...)
}

// Survey is the input of a search for undeclared access on a host or in its cluster.
type Survey struct {
	Host      inventory.Host
	Conn      transport.Conn
	Inventory *inventory.Site
	Declared  Site
	// By default, a survey may skip a kind of access, such as Proxmox VE users, if no task of the site manages that kind.
	// Everything turns this exemption off.
	Everything bool
}

// Peers are the hosts that share /etc/pve with the host, itself included.
func (s Survey) Peers() []string {
	if cluster, ok := s.Inventory.Cluster(s.Host.Cluster); ok && s.Host.Node != nil {
		return cluster.Nodes
	}
	return []string{s.Host.Name}
}

// Surveyor is implemented by the arguments of a module that revokes undeclared access. Its methods are called on the
// zero value: on each host for a PerHost module, and otherwise on one node.
type Surveyor interface {
	// Granting names the modules whose tasks declare this kind of access. The list also includes the revoking module.
	Granting() []string
	// Survey lists the undeclared rights, except those that a task of the current command revokes or reports.
	Survey(ctx context.Context, s Survey) ([]Right, error)
}

// Kept reports whether a pattern of a task's argument keep, which exempts access from being revoked,
// matches one of the names.
func Kept(patterns []string, names ...string) bool {
	for _, pattern := range patterns {
		for _, name := range names {
			if matches, _ := path.Match(pattern, name); matches || pattern == name { // a malformed pattern is a plain name
				return true
			}
		}
	}
	return false
}
