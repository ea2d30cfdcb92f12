package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guesthost"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// A group of the inventory can consist of the guests that have a Proxmox VE tag. Only the cluster knows those guests,
// so the site is loaded twice: first to find the tags and the nodes, and again with the guests that the nodes have
// reported.

// taggedGuests holds the names of the guests that tags have selected, by cluster, tag and guest ID. Saved plans and
// run records store it. Example: {"prod": {"web": {101: "www1"}}}.
type taggedGuests map[string]map[string]map[int]string

// extraGuests is the key of a run's taggedGuests in the journal's Extra.
const extraGuests = "guests"

func (g taggedGuests) recordIn(m *journal.Meta) {
	if len(g) == 0 {
		return
	}
	text, _ := json.Marshal(g) //nolint:errchkjson // only strings and numbers
	setExtra(m, extraGuests, string(text))
}

// recordedGuests is nil for a damaged entry. The tags are then looked up again, and the run's fingerprints reveal any difference.
func recordedGuests(m journal.Meta) (g taggedGuests) {
	if json.Unmarshal([]byte(m.Extra[extraGuests]), &g) != nil {
		return nil
	}
	return g
}

// LoadForHosts is Load for a command on the hosts that patterns name. Those may be guests that a tag selects.
func (c *Controller) LoadForHosts(ctx context.Context, r Request, patterns []string) (*runbooks.Document, error) {
	r.keptSecrets = &runbooks.KeptSecrets{}
	doc, err := c.Load(ctx, r, WithSecrets)
	if err != nil {
		return nil, err
	}
	s := &session{c: c, doc: doc, req: r}
	err = s.reloadWithTaggedGuests(ctx, doc.TagsToSelect(nil, patterns))
	return s.doc, err
}

// selectGuests fills the groups that the runbooks or --limit use, and that select guests by a tag.
func (s *session) selectGuests(ctx context.Context, names ...string) error {
	defer func() { s.req.keptSecrets = nil }()
	var limit []string
	if _, err := SelectHosts(s.doc.Site, s.req.Limit); err != nil { // an unknown name may be a tagged guest
		limit = s.req.Limit
	}
	if err := s.reloadWithTaggedGuests(ctx, s.doc.TagsToSelect(names, limit)); err != nil {
		return err
	}
	isScript := s.script != nil || slices.ContainsFunc(names, func(name string) bool { return s.doc.ScriptOf(name) != nil })
	if !isScript {
		return nil
	}
	// A script may use any group. A failure is only a warning, since the script may be what starts the cluster.
	if err := s.reloadWithTaggedGuests(ctx, s.doc.TagsToSelect(nil, []string{"all"})); err != nil {
		s.c.View.Warn("groups that select guests by tag will be empty in the script: " + err.Error())
	}
	return nil
}

// reloadWithTaggedGuests asks clusters for the guests of their tags, and loads the site again with those guests.
func (s *session) reloadWithTaggedGuests(ctx context.Context, tags map[string][]string) (err error) {
	if len(tags) == 0 {
		return nil
	}
	r := s.req
	if r.guests, err = s.readTaggedGuests(ctx, tags); err != nil {
		return err
	}
	doc, err := s.c.loadWithoutWarnings(ctx, r, WithSecrets)
	if err != nil {
		return err
	}
	s.doc = doc
	s.req = r
	return nil
}

// readTaggedGuests returns s.req.guests plus the guests of the tags, which are listed by cluster. It also notes their
// identities for a resume.
func (s *session) readTaggedGuests(ctx context.Context, tags map[string][]string) (_ taggedGuests, err error) {
	net, err := s.c.Connect(ctx, s.doc, s.req, s.c.View.Warn)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, net.Close()) }()
	selected := taggedGuests{}
	maps.Copy(selected, s.req.guests)
	for _, name := range slices.Sorted(maps.Keys(tags)) {
		cluster, _ := s.doc.Site.Cluster(name) // the loader has checked it
		all, err := readClusterGuests(ctx, net, cluster)
		if err != nil {
			return nil, fmt.Errorf("cannot select the guests of cluster %s by their tags: %w", name, err)
		}
		selected[name] = map[string]map[int]string{}
		for _, tag := range tags[name] {
			selected[name][tag] = s.runningGuestsWithTag(all, name, tag)
		}
		maps.Copy(selected[name], s.req.guests[name]) // an earlier selection, as in a saved plan, takes precedence
		s.noteGuests(name, all, func(id int) bool { return len(selected.tagsOf(name, id)) > 0 })
	}
	return selected, nil
}

func (s *session) runningGuestsWithTag(all []guest.Guest, cluster, tag string) map[int]string {
	running, stopped := guesthost.WithTag(all, tag)
	if len(stopped) > 0 {
		s.c.View.Warn(fmt.Sprintf("stopped guests with the tag %q are skipped: %s", tag, strings.Join(lists.Map(stopped, guest.Guest.String), ", ")))
	} else if len(running) == 0 {
		s.c.View.Warn(fmt.Sprintf("no guest of cluster %s has the tag %q", cluster, tag))
	}
	names := map[int]string{}
	for _, g := range running {
		names[g.ID] = g.Name
	}
	return names
}

// readClusterGuests asks one node after another, until one has quorum and lists guests. Otherwise it takes the
// answer with the most guests: a node that has yet to join has none.
func readClusterGuests(ctx context.Context, net Network, cluster *inventory.Cluster) ([]guest.Guest, error) {
	var best *guest.Site
	var failure error
	for _, node := range cluster.Nodes {
		site, err := readNodeGuests(ctx, net, node)
		switch {
		case err != nil:
			failure = cmp.Or(failure, err)
		case site.Quorate && len(site.Guests) > 0:
			return site.Guests, nil
		case best == nil || len(site.Guests) > len(best.Guests):
			best = site
		}
	}
	if best == nil {
		return nil, failure
	}
	return best.Guests, nil
}

func readNodeGuests(ctx context.Context, net Network, node string) (*guest.Site, error) {
	conn, err := net.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	site, err := guest.Read(ctx, node, conn)
	if err == nil && site.Unread["configs"] != "" {
		return nil, fmt.Errorf("cannot read guests from %s: %s", node, site.Unread["configs"])
	}
	return site, err
}
