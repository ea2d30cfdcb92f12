package flows

import (
	"context"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
)

// ClosedByEdit lists the flows that an edit of a file of the firewall closes, where the rules can be followed. earlier and edit
// change the files that they are given.
func ClosedByEdit(ctx context.Context, t module.Target, earlier, edit func(Files)) ([]fw.Loss, error) {
	host := t.Host()
	answers, err := ask(ctx, t, host.Name)
	if err != nil {
		return nil, err
	}
	r := Reading{Host: host.Name, Logins: map[string]*fw.Login{host.Name: LoginOf(answers)}}
	if r.Files, err = FilesOf(answers); err != nil {
		return nil, err
	}
	var nodes []string
	for _, h := range t.Site().Hosts {
		if h.Name == host.Name || h.Cluster != "" && h.Cluster == host.Cluster && h.Node != nil {
			nodes = append(nodes, h.Name)
		}
	}
	r.States = pve.ReadCluster(ctx, nodes, pve.Options{}, t.Conn)
	for _, s := range r.States {
		if s.Host != host.Name && s.Err == nil {
			if answers, err = ask(ctx, t, s.Host); err != nil {
				return nil, err
			}
			r.Logins[s.Host] = LoginOf(answers)
		}
	}
	earlier(r.Files)
	before, _ := r.Foresee(t) // its error is that of the next call
	r.Files = maps.Clone(r.Files)
	edit(r.Files)
	after, err := r.Foresee(t)
	return slices.DeleteFunc(r.Losses(before, after), func(l fw.Loss) bool {
		return l.Old || l.Flow.Spare != "" || l.Verdict.OnNftables() || l.Flow.Name == fw.ControllerWeb
	}), err
}
