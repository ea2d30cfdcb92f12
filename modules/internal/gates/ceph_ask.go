package gates

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// CephFacts are what Ceph says of itself and of the node.
type CephFacts struct {
	// Silence is why nothing, or not all, is known; nothing else counts then.
	Silence string
	// unread is the cause of Silence if Ceph has answered in an unknown form.
	unread forms.List
	Status *ceph.Status
	Map    *ceph.OSDMap
	// Mons are all monitors, in quorum or not. OSDs are those of each node, by where they truly run: their bucket in the CRUSH map may
	// bear any name, and a node may have several. An OSD that never ran is known by its bucket alone.
	Mons []string
	OSDs map[string][]int
	// Asked are the OSDs and monitors about whose stop Ceph was asked, all at once; OSDRefusal and MonRefusal are its words when
	// it said no.
	Asked, AskedMons       []string
	OSDRefusal, MonRefusal string
	// osdStates has the answers of ReadOSDStates, by node.
	osdStates map[string]frame.Answers
}

var stateQuestions = slices.Concat([]ceph.Question{ceph.Ask("status", "status")}, ceph.MapQuestions, []ceph.Question{ceph.Ask("mons", "mon dump")})

// converse asks Ceph for its state, and whether it bears that the daemons of some nodes stop, together with further OSDs and monitors.
// A monitor is asked about only if it is in the monmap: for an unknown name Ceph says yes. here is false where Ceph cannot be asked.
func converse(ctx context.Context, conn transport.Conn, nodes []string, osds []int, mons []string, noStop bool) (c CephFacts, here bool, err error) {
	r, err := conn.Run(ctx, ceph.Query(stateQuestions...))
	if err != nil || r.Exit == ceph.Elsewhere {
		return c, false, err
	}
	if c = ParseCeph(r); noStop || c.Silence != "" {
		return c, true, nil
	}
	var ids, names []string
	for _, node := range nodes {
		osds = append(osds, c.OSDs[node]...)
		mons = append(mons, node)
	}
	slices.Sort(osds)
	for _, id := range slices.Compact(osds) {
		if _, known := c.Map.OSD(id); known {
			ids = append(ids, strconv.Itoa(id))
		}
	}
	for _, m := range mons {
		if slices.Contains(c.Mons, m) {
			names = lists.AppendNew(names, m)
		}
	}
	if questions := ceph.StopQuestions("", ids, names); len(questions) > 0 {
		r, err = conn.Run(transport.Afresh(ctx), ceph.Query(questions...))
		c.addStops(ids, names, ceph.ParseAnswers(r.Out()))
	}
	return c, err == nil, err
}

// addStops notes Ceph's word on the stop of some OSDs and monitors. HEALTH_OK says nothing about that (reference §8.6).
func (c *CephFacts) addStops(osds, mons []string, answers ceph.Answers) {
	c.Asked = osds
	c.AskedMons = mons
	if len(osds) > 0 {
		c.OSDRefusal = answers.Failure("osd")
	}
	if len(mons) > 0 {
		c.MonRefusal = answers.Failure("mon")
	}
}

// askCeph asks one of the nodes that stay, or the node itself if Ceph cannot be asked from another.
func (r *reader) askCeph(ctx context.Context) {
	configured, from := false, []string{}
	why := ""
	for _, s := range r.f.States {
		if !r.said[s.Host].Has("ceph_conf") {
			continue // a node that does not answer is for another gate
		}
		if text, silent := r.said[s.Host].Get("ceph_conf").Found(); silent != "" {
			why = "cannot determine whether Ceph is configured: " + silent
		} else if strings.TrimSpace(string(text)) == "yes" {
			configured = true
		}
	}
	for _, s := range r.f.States {
		if s.Err == nil && s.Host != r.node && !slices.Contains(r.o.Away, s.Host) && s.Writable {
			from = append(from, s.Host)
		}
	}
	switch {
	case !configured && why == "":
		return
	case !configured:
		r.f.Ceph = &CephFacts{Silence: why}
		return
	}
	r.f.OSDs, r.f.Mons = r.daemons()
	nodes := append([]string{r.f.own()}, r.f.namesIn(r.o.Away)...)
	c := askAny(ctx, r.t, append(from, r.node), func(conn transport.Conn) (CephFacts, bool, error) {
		return converse(ctx, conn, nodes, slices.Clone(r.f.OSDs), slices.Clone(r.f.Mons), r.o.NoStop)
	})
	r.f.Ceph = &c
	if c.Silence == "" && !r.o.NoStop {
		r.f.ReadOSDStates(ctx, r.t, r.o.Away)
	}
}

// ReadOSDStates asks each responding node that has an OSD down for the cause. Only advice depends on the answers.
func (f Facts) ReadOSDStates(ctx context.Context, t module.Target, away []string) {
	f.Ceph.osdStates = map[string]frame.Answers{}
	for _, s := range f.States {
		isDownHere := func(o ceph.OSD) bool { return !o.Up && o.Node() == s.Name() }
		if s.Err != nil || slices.Contains(away, s.Host) || !slices.ContainsFunc(f.Ceph.Map.OSDs, isDownHere) {
			continue
		}
		if conn, err := t.Conn(ctx, s.Host); err == nil {
			f.Ceph.osdStates[s.Name()], _ = frame.Ask(ctx, conn, probe([]frame.Read{ceph.OSDStatesRead}))
		}
	}
}

// askAny has the conversation on one host after the other, until Ceph answers.
func askAny(ctx context.Context, t module.Target, hosts []string, ask func(transport.Conn) (CephFacts, bool, error)) CephFacts {
	silence, tries := "no node has a connection to a monitor", 0
	var unread forms.List
	for _, host := range hosts {
		conn, err := t.Conn(ctx, host)
		if err != nil {
			silence = err.Error()
			continue
		}
		switch c, here, err := ask(conn); {
		case err != nil:
			return CephFacts{Silence: err.Error()}
		case !here:
		case c.Silence == "":
			return c
		default:
			silence, unread = c.Silence, c.unread
			tries++
		}
		if tries == ceph.Tries {
			break
		}
	}
	return CephFacts{Silence: silence, unread: unread}
}

// ReadCephStatus asks one host for Ceph's status alone.
func ReadCephStatus(ctx context.Context, t module.Target, host string) (*ceph.Status, error) {
	r, err := members.Exec(ctx, t, host, ceph.StatusCommand)
	if err != nil {
		return nil, err
	}
	return ceph.StatusOf(r.Stdout)
}

// unused is the status of the question where the cluster has no Ceph.
const unused = 4

// CephBears asks, from one node if that can, whether Ceph bears that another stops, and nothing else. It is open where there is no Ceph.
func CephBears(ctx context.Context, t module.Target, from, node string) Verdict {
	r, err := members.Try(ctx, t, from, transport.Command{Script: frame.Present + "present /etc/pve/ceph.conf || exit 4", Timeout: readSeconds * time.Second})
	switch {
	case err != nil:
		return silent(err.Error())
	case r.Exit == unused:
		return open(CephStop, "Ceph is not configured", "Ceph to tolerate stopping "+node)
	case r.Exit != 0:
		return silent("cannot determine whether Ceph is configured on " + from)
	}
	others := lists.Without(clusterOf(t, node), from)
	c := askAny(ctx, t, append([]string{from}, others...), func(conn transport.Conn) (CephFacts, bool, error) {
		return converse(ctx, conn, []string{node}, nil, nil, false)
	})
	if c.Silence != "" {
		return c.explainSilence(node, silent(c.Silence))
	}
	return Facts{Node: node, Ceph: &c}.cephStop(Options{})
}

// daemons are the ids of the OSDs and monitors that have a folder on the node.
func (r *reader) daemons() (osds []int, mons []string) {
	for line := range strings.Lines(string(r.said[r.node].Get("ceph_dirs").Text)) {
		kind, id, _ := strings.Cut(strings.TrimSpace(line), "/ceph-")
		switch number, err := strconv.Atoi(id); {
		case kind == "osd" && err == nil:
			osds = append(osds, number)
		case kind == "mon" && !strings.ContainsAny(id, " \"*?["):
			mons = append(mons, id)
		}
	}
	return osds, mons
}

// ParseCeph reads the answers to stateQuestions.
func ParseCeph(r transport.Result) CephFacts {
	c := CephFacts{OSDs: map[string][]int{}}
	if err := r.Err(transport.Command{Script: "python3"}); err != nil {
		return CephFacts{Silence: "Ceph is not responding: " + err.Error()}
	}
	if err := forms.CephAnswers(r.Out()); err != nil {
		return CephFacts{Silence: err.Error(), unread: forms.EssentialUnreadIn(err)}
	}
	parts := ceph.ParseAnswers(r.Out())
	for _, q := range stateQuestions {
		if why := parts.Failure(q.Name); why != "" {
			return CephFacts{Silence: "Ceph is not responding (" + q.Name + "): " + why}
		}
	}
	err := forms.CephGate(parts.Text("status"), parts.Text("dump"), parts.Text("tree"), parts.Text("metadata"))
	if err == nil {
		c.Status, err = ceph.StatusOf([]byte(parts.Text("status")))
	}
	if err == nil {
		c.Map, err = ceph.ParseDump(ceph.JSONOf(parts.Text("dump")))
	}
	if err == nil {
		err = c.Map.Locate(ceph.JSONOf(parts.Text("tree")), ceph.JSONOf(parts.Text("metadata")))
	}
	if err == nil {
		c.Mons, err = ceph.MonNames(ceph.JSONOf(parts.Text("mons")))
	}
	if err != nil {
		c.Silence = "cannot parse Ceph's response: " + err.Error()
		c.unread = forms.EssentialUnreadIn(err)
		return c
	}
	c.OSDs = c.Map.OSDsByNode()
	return c
}

// buckets are the hosts of the CRUSH map in which the OSDs of some nodes hang.
func (c *CephFacts) buckets(nodes []string) []string {
	var out []string
	for _, node := range nodes {
		for _, id := range c.OSDs[node] {
			if o, ok := c.Map.OSD(id); ok && o.Host != "" {
				out = lists.AppendNew(out, o.Host)
			}
		}
	}
	return out
}
