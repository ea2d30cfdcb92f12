package health

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// The first node asks Ceph beside its other reads. Only an OSD that is down or flagged needs cephMapRead, which is large.
var (
	cephRead    = readCeph(cephSeconds)
	cephMapRead = sync.OnceValue(func() frame.Read {
		return readCeph(cephSeconds, ceph.Ask("osdmap", "osd dump"), ceph.Ask("tree", "osd tree"), ceph.Ask("metadata", "osd metadata"))
	})
)

func readCeph(seconds int, more ...ceph.Question) frame.Read {
	questions := append([]ceph.Question{ceph.Ask("", "status"), ceph.Ask("versions", "versions")}, more...)
	return ceph.Read("h_ceph", seconds, frame.Present+"present /etc/pve/ceph.conf || exit 0\n"+ceph.IfAble, questions...)
}

// completeCeph asks further nodes until one has Ceph's answer, and then that one for the OSD map if it is needed.
func (s *Snapshot) completeCeph(ctx context.Context, connect Connector) {
	if s.shared < 0 {
		return
	}
	ask := func(n *Node, read frame.Read) {
		if again := readNode(ctx, n.Host, probeOf([]frame.Read{read}), connect); again.Err == nil {
			n.answers = n.answers.With(again.answers)
		}
	}
	order := []int{0, s.shared}
	for i := range s.Nodes {
		order = lists.AppendNew(order, i)
	}
	tries := 0
	next := cephRead
	for _, i := range slices.Compact(order) {
		n := &s.Nodes[i]
		if n.Err == nil && !n.answers.Has(cephRead.Name) {
			ask(n, next)
		}
		status, _, err := s.cephAnswer()
		if status != nil && (status.OSDs.Up < status.OSDs.Total || status.Health.Checks["OSD_FLAGS"].Severity != "") {
			ask(n, cephMapRead())
		}
		if rc := n.answers.Get(cephRead.Name).RC; rc > 0 && rc != ceph.Elsewhere {
			tries++
			ceph.NoteSilence(ctx)
			next = readCeph(ceph.Limit(ctx, cephSeconds))
		}
		if err == nil || tries == ceph.Tries {
			return
		}
	}
}

// osdMapIn reads what cephMapRead has added; nil if there is no map.
func osdMapIn(answers ceph.Answers) *ceph.OSDMap {
	m, err := ceph.ParseDump(ceph.JSONOf(answers.Text("osdmap")))
	if err != nil {
		return nil
	}
	_ = m.Locate(answers["tree"].Text, answers["metadata"].Text) // without these, the nodes' folders tell where the OSDs are
	return m
}

// cephAnswer is the first answer that a node has got. Without Ceph there is neither a status nor an error.
func (s Snapshot) cephAnswer() (status *ceph.Status, rest ceph.Answers, failure error) {
	source := s.Nodes[s.shared]
	for i, n := range slices.Concat([]Node{source}, s.Nodes) {
		text, err := n.text("h_ceph")
		hasNone := err == nil && strings.TrimSpace(text) == ""
		if hasNone && i == 0 {
			return nil, nil, nil
		}
		if hasNone || !n.answers.Has("h_ceph") || n.answers.Get("h_ceph").RC == ceph.Elsewhere {
			continue
		}
		rest = ceph.ParseAnswers(text)
		if err == nil {
			status, err = ceph.StatusOf(rest[""].Text)
		}
		if err == nil {
			return status, rest, nil
		}
		failure = cmp.Or(failure, err)
	}
	return nil, nil, cmp.Or(failure, errors.New("no reachable node has a monitor"))
}

// cephSilent reports a Ceph that no node can ask.
func (r *Report) cephSilent(n Node, all Snapshot, err error) {
	r.Ceph = &Ceph{Health: "unknown"}
	r.noteUnseen("", "ceph", "ceph_flags")
	words, _, _ := strings.Cut(err.Error(), "\n\n#") // the answers to the named questions follow
	f := pve.Finding{
		Severity: pve.Critical, Node: n.Host, Check: "ceph", Cause: causeCeph, Follows: r.silence(n),
		Fault: ceph.UnavailableProblem(),
		Saw:   "Ceph is not responding: " + words, Look: "timeout 15 ceph --connect-timeout 10 -s",
		Remedy: "check the monitors: systemctl status 'ceph-mon@*' on their nodes",
	}
	entries, _ := config.ParseSections(n.answers.Text("h_storage"))
	stores := slices.ContainsFunc(entries, func(e config.Section) bool { return causeOfStorage(e) == causeCeph })
	mayHaveOSDs := slices.ContainsFunc(all.Nodes, func(n Node) bool {
		count, known := osds(n)
		return count > 0 || !known
	})
	if !stores && !mayHaveOSDs {
		f.Remedy = ceph.SilenceRemedy
	}
	r.CephSilence = &f
	r.add(f)
}
