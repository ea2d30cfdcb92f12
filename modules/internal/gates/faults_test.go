package gates

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/stretchr/testify/assert"
)

func accepting(names ...string) Options {
	return Options{Policy: checks.PolicyOf(checks.FromFlags(names), "")}
}

func stoppedBy(verdicts []Verdict) (names []string) {
	for _, v := range lists.Filter(verdicts, Verdict.Stops) {
		names = lists.AppendNew(names, v.Problem)
	}
	return names
}

// loseSecondLink gives all nodes a second link, which is dead on one.
func loseSecondLink(f *Facts, id int) {
	for i, s := range f.States {
		for _, l := range s.Links {
			l.Link, l.Connected = 1, l.NodeID != id && i+1 != id
			f.States[i].Links = append(f.States[i].Links, l)
		}
	}
}

func silenceMaster(f *Facts, age time.Duration) {
	f.HA.Resources, f.HA.Manager = []ha.Resource{{SID: "vm:100"}}, &ha.Manager{Master: "pve1", Time: f.HA.Now.Add(-age)}
}

func TestAPlanIsRefusedForAnHAMasterThatStaysSilent(t *testing.T) {
	f := cluster(5, 0, func(f *Facts) { silenceMaster(f, 4*time.Minute) })
	assert.Equal(t, []string{"ha:master"}, stoppedBy(Preview(f, Options{})))
}

func TestAProblemIsPreviewedAndAcceptedByItsName(t *testing.T) {
	for name, c := range map[string]struct {
		cause   func(*Facts)
		another string
		passing bool
	}{
		"links:pve3:1": {cause: func(f *Facts) { loseSecondLink(f, 3) }, another: "links:pve4:1"},
		"offline:pve4": {cause: func(f *Facts) {
			gone(f, 4)
			f.HA.Manager = &ha.Manager{Maintenance: []string{"pve4"}}
		}, another: "*"},
		"time:pve3+apart": {cause: func(f *Facts) { f.States[2].Clock = pve.NewClockReading("pve3", f.HA.Now.Add(time.Hour), 0, 0) }, another: "time:pve3"},
		"ha:vm100": {cause: func(f *Facts) {
			f.HA.Manager = &ha.Manager{Services: map[string]ha.Service{"vm:100": {Node: "pve1", State: "error"}}}
		}, another: "offline:pve1"},
		"ha:master": {cause: func(f *Facts) { silenceMaster(f, 100*time.Second) }, another: "offline:pve1", passing: true},
		"busy:pve2:vzdump": {
			cause: func(f *Facts) { f.Workers = []Worker{{Node: "pve2", Type: "vzdump"}} }, another: "busy:pve1:vzdump", passing: true,
		},
	} {
		f := cluster(5, 0, c.cause)
		assert.Equal(t, []string{name}, stoppedBy(Judge(f, accepting(c.another)).Verdicts))
		assert.Equal(t, !c.passing, slices.Contains(stoppedBy(Preview(f, Options{})), name), name)
		assert.Empty(t, stoppedBy(Judge(f, accepting(name)).Verdicts), name)
		assert.Empty(t, stoppedBy(Preview(f, accepting(name))), name)
	}
}

func TestAnOfflineNodeHasNoVote(t *testing.T) {
	f := cluster(3, 0, func(f *Facts) { gone(f, 3) })
	assert.Equal(t, []string{"votes:pve2"}, stoppedBy(Judge(f, accepting("offline:pve3", "votes:pve2")).Verdicts))
}

func TestWhatAnOfflineNodeExplainsInCeph(t *testing.T) {
	const resting = "active+undersized+degraded"
	off := accepting("offline:pve3")
	for name, c := range map[string]struct {
		o              Options
		from, to, want string
	}{
		"not accepted":    {want: "offline:pve3"},
		"accepted":        {o: off},
		"its OSD is out":  {off, `"up":0,"in":1`, `"up":0,"in":0`, ""},
		"another OSD":     {off, `"osd":0,"up":1`, `"osd":0,"up":0`, "ceph:OSD_DOWN:osd.0"},
		"a recovery":      {off, resting, resting + "+recovering", "ceph_recovery"},
		"inactive groups": {off, resting, "undersized+peered", "ceph_unavailable"},
		"not ok to stop":  {off, "#mon 0\n", "#mon 16\nError EBUSY", "ceph_stop:pve2"},
	} {
		said := strings.NewReplacer(`"osd":2,"up":1`, `"osd":2,"up":0`, `"pve2","pve3"]`, `"pve2"]`, "active+clean", resting,
			`"checks":{}`, `"checks":{"PG_DEGRADED":{},"MON_DOWN":{}}`).Replace(cephSays(nil))
		facts := factsOf(strings.ReplaceAll(said, c.from, c.to), 0)
		f := cluster(5, 0, func(f *Facts) { gone(f, 3) })
		f.Ceph = &facts
		assert.Equal(t, c.want, strings.Join(stoppedBy(Judge(f, c.o).Verdicts), " "), name)
	}
}

func TestADeadOSDDoesNotStopTheRepairOfItsNode(t *testing.T) {
	const resting, dead = "active+undersized+degraded", "ceph:OSD_DOWN:osd.1"
	repair := Options{Policy: checks.Policy{}.ForRepairOf("pve2")}
	for name, c := range map[string]struct {
		o              Options
		from, to, want string
	}{
		"an upgrade":             {want: dead},
		"an upgrade, it is out":  {Options{}, `"up":0,"in":1`, `"up":0,"in":0`, dead},
		"accepted, it is out":    {accepting(dead), `"up":0,"in":1`, `"up":0,"in":0`, ""},
		"the repair":             {o: repair},
		"the repair, it is out":  {repair, `"up":0,"in":1`, `"up":0,"in":0`, ""},
		"copies are restored":    {repair, resting, resting + "+remapped+backfilling", ""},
		"it is on another node":  {repair, `"id":1,"hostname":"pve2"`, `"id":1,"hostname":"pve3"`, dead},
		"another OSD is down":    {repair, `"osd":0,"up":1`, `"osd":0,"up":0`, "ceph:OSD_DOWN:osd.0"},
		"another OSD is behind":  {repair, resting, "active+recovering+degraded", "ceph_recovery"},
		"a recovery is stuck":    {repair, resting, resting + "+backfill_toofull", "ceph_recovery"},
		"some groups are absent": {repair, resting, "undersized+peered", "ceph_unavailable"},
		"not ok to stop":         {repair, "#mon 0\n", "#mon 16\nError EBUSY", "ceph_stop:pve2"},
	} {
		said := strings.NewReplacer(`"osd":1,"up":1`, `"osd":1,"up":0`, "active+clean", resting, `"checks":{}`, `"checks":{"PG_DEGRADED":{}}`,
			`"crush_node_flags"`, `"pools":[{"pool_name":"vm","size":3}],"crush_node_flags"`).Replace(cephSays(nil))
		facts := factsOf(strings.ReplaceAll(said, c.from, c.to), 0)
		f := cluster(5, 0, func(f *Facts) { f.Ceph = &facts })
		assert.Equal(t, c.want, strings.Join(stoppedBy(Judge(f, c.o).Verdicts), " "), name)
	}
}
