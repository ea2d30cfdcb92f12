package provision

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc"
)

// survey has the lists of storages and of past tasks that a plan has read. All guests of the plan share it, and their
// changes hand it on to the run as their Intent: each list is read once, however many guests there are.
type survey struct{ lists sync.Map }

type list struct {
	read    chan struct{}
	byGuest map[int][]entry
	err     error
}

// entry is a volume, a backup or a task.
type entry struct {
	Volid, Content, ID, Type, Status string
	VMID, Size, CTime, StartTime     number
	Approximate                      number `json:"approximate-size"`
	at                               shelf
}

// number is one that Proxmox VE may put in quotes.
type number int64

// UnmarshalJSON implements json.Unmarshaler.
func (n *number) UnmarshalJSON(text []byte) error {
	f, _ := strconv.ParseFloat(strings.Trim(string(text), `"`), 64) // what is no number counts as not given
	*n = number(f)
	return nil
}

// bytes is the size of a volume. An inactive qcow2 volume on LVM lists only an upper bound.
func (e entry) bytes() int64 { return int64(max(e.Size, e.Approximate)) }

// isDisk reports whether an entry is a volume with a guest's data.
func (e entry) isDisk() bool {
	return storage.IsOfGuests(e.Content) && !scratchVolume.MatchString(e.Volid)
}

func (e entry) String() string {
	if e.at.node == "" {
		return e.Volid
	}
	return e.Volid + " on " + e.at.node
}

// shelf is a place that can be listed: a shared storage, a storage of one node, or a node's tasks of one type.
type shelf struct {
	name, node string
	variant    string // a storage that a task has changed is another one
	call       api.Call
	via        []string
	err        error // why it is not listed
}

func (s shelf) String() string { return strings.TrimSuffix(s.name+"@"+s.node, "@") }

var errAway = errors.New("the storage is disabled, or its node is offline")

// shelves are the storages that may hold one of the kinds of content.
func (p *planning) shelves(contents ...string) (all []shelf) {
	for _, s := range p.Storages {
		if !slices.ContainsFunc(contents, func(c string) bool { return !storage.Rejects(s, c) }) {
			continue
		}
		variant := fmt.Sprint(s.Values)
		add := func(node string, via []string) {
			at := shelf{name: s.ID, node: node, variant: variant, via: via, call: contentCall(cmp.Or(node, "localhost"), s.ID, nil)}
			if s.Is("disable") || len(via) == 0 || p.offline(node) {
				at.variant, at.err = "away", errAway
			}
			all = append(all, at)
		}
		nodes := storage.NodesOf(s, p.Names())
		if storage.Shared(s) {
			nodes = slices.DeleteFunc(slices.Clone(nodes), p.offline)
			add("", nodes[:min(len(nodes), 3)])
			continue
		}
		for _, node := range nodes {
			add(node, slices.Compact([]string{node, p.From}))
		}
	}
	return all
}

func contentCall(node, name string, params url.Values) api.Call {
	c := api.Get(api.Join("/nodes", node, "storage", name, "content"), params)
	c.Timeout = storage.ListTimeout
	return c
}

// taskShelves are the past tasks of some types, on the nodes that are online.
func (p *planning) taskShelves(types ...string) (all []shelf) {
	for _, node := range slices.DeleteFunc(p.Names(), p.offline) {
		for _, name := range types {
			call := api.Get(api.Join("/nodes", node, "tasks"), url.Values{"typefilter": {name}, "limit": {"10000"}})
			all = append(all, shelf{name: "tasks", node: node, variant: name, call: call, via: slices.Compact([]string{node, p.From})})
		}
	}
	return all
}

// find returns what shelves have of the guest's ID, and the shelves that cannot be listed.
func (p *planning) find(shelves []shelf) (found []entry, unread []shelf) {
	var reads conc.WaitGroup
	defer reads.Wait()
	s, lists := p.surveyed(), make([]*list, len(shelves))
	for i, at := range shelves {
		stored, known := s.lists.LoadOrStore(at.String()+at.variant, &list{read: make(chan struct{})})
		if lists[i], _ = stored.(*list); !known {
			reads.Go(func() { lists[i].fill(p.ctx, p.t, at) })
		}
	}
	for i, l := range lists {
		<-l.read
		if found = append(found, l.byGuest[p.ID]...); l.err != nil {
			shelves[i].err = l.err
			unread = append(unread, shelves[i])
		}
	}
	return found, unread
}

func (l *list) fill(ctx context.Context, t module.Target, at shelf) {
	defer close(l.read)
	if l.err = at.err; l.err != nil {
		return
	}
	var entries []entry
	entries, l.err = fetchList[entry](ctx, t, at.via, at.call)
	l.byGuest = map[int][]entry{}
	for _, e := range entries {
		owner, _, _ := strings.Cut(e.ID, "-")
		if id, err := strconv.Atoi(owner); err == nil {
			e.VMID = number(id)
		}
		e.at = at
		l.byGuest[int(e.VMID)] = append(l.byGuest[int(e.VMID)], e)
	}
}

// surveyed is the survey of the plan, also while that is applied.
func (p *planning) surveyed() *survey {
	for _, c := range p.t.Situation().Approved {
		if s, ok := forecast.Carried[*survey](c); ok && p.survey == nil {
			p.survey = s
		}
	}
	if p.survey == nil {
		p.survey = &p.earlier.lists
	}
	return p.survey
}

// fetchList reads a list of the API from the first node that answers.
func fetchList[T any](ctx context.Context, t module.Target, nodes []string, c api.Call) ([]T, error) {
	return members.Ask(ctx, nodes, func(ctx context.Context, node string) (all []T, err error) {
		err = members.Query(ctx, t, node, c, &all)
		if err == nil && all == nil {
			err = fmt.Errorf("%s: the response is empty", c)
		}
		return all, err
	})
}

// backupJob is a job of jobs.cfg or vzdump.cron.
type backupJob struct {
	ID, Storage, Node string
	VMID              json.RawMessage
}

func (p *planning) backupJobs() ([]backupJob, error) {
	return module.Remember(p.t, "backup jobs "+p.From, module.UntilWrite, func() ([]backupJob, error) {
		return fetchList[backupJob](p.ctx, p.t, []string{p.From}, api.Get("/cluster/backup", nil))
	})
}

// lastTask is the newest task of a type about a guest on its node. It is empty if there is none.
func lastTask(ctx context.Context, t module.Target, g guest.Guest, name string) (entry, error) {
	params := url.Values{"vmid": {strconv.Itoa(g.ID)}, "typefilter": {name}, "source": {"all"}, "limit": {"1"}}
	tasks, err := fetchList[entry](ctx, t, []string{g.Node}, api.Get(api.Join("/nodes", g.Node, "tasks"), params))
	return append(tasks, entry{})[0], err
}
