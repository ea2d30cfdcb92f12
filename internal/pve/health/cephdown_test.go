package health_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/assert"
)

// downOSD is a Ceph with osd.0 on pve1, and osd.1, which is down, on pve2.
type downOSD struct {
	state, checks, pgs string
	// out marks osd.1 out. spare gives pve2 a further OSD.
	out, spare bool
}

func (d downOSD) judge(t *testing.T) health.Report {
	t.Helper()
	var raised []string
	for name := range strings.FieldsSeq(d.checks) {
		raised = append(raised, fmt.Sprintf(`%q:{"severity":"HEALTH_WARN","summary":{"message":"some","count":1}}`, name))
	}
	in, up, spare := 1, 1, ""
	if d.out {
		in = 0
	}
	if d.spare {
		up, spare = 2, `,{"osd":2,"up":1,"in":1}`
	}
	return judge(t, func(a, b map[string]string) {
		a["h_ceph"] = fmt.Sprintf(`{"health":{"status":"HEALTH_WARN","checks":{%s}},"osdmap":{"num_osds":%d,"num_up_osds":%d,"num_in_osds":%d},`+
			`"pgmap":{"num_pgs":8,"pgs_by_state":[{"state_name":%q,"count":8}]}}
#versions
#osdmap
{"epoch":1,"osds":[{"osd":0,"up":1,"in":1},{"osd":1,"up":0,"in":%d}%s],"pools":[{"pool_name":"vm","size":2}]}
#tree
{"nodes":[{"id":-1,"name":"pve1","type":"host","children":[0]},{"id":-2,"name":"pve2","type":"host","children":[1,2]},`+
			`{"id":0,"type":"osd"},{"id":1,"type":"osd"},{"id":2,"type":"osd"}]}
#metadata
[{"id":1,"hostname":"pve2","device_ids":"sdb=ACME_S2"}]`,
			strings.Join(raised, ","), up+1, up, up+in, cmp.Or(d.pgs, "active+undersized+degraded"), in, spare)
		a["h_osds"], b["h_osds"] = "ceph-0 active\n", "ceph-1 "+d.state+"\n"
		if d.state == "failed" {
			b["h_failed"] = "ceph-osd@1.service loaded failed\n"
		}
	})
}

func shownFindings(r health.Report, accepted ...string) (shown []pve.Finding) {
	for _, f := range r.WithPolicy(checks.PolicyOf(checks.FromFlags(accepted), "lab")).Folded().Findings {
		if f.Accepted == "" && (f.Check == "ceph" || f.Check == "units") {
			shown = append(shown, f)
		}
	}
	return shown
}

func TestADownOSDIsOneFinding(t *testing.T) {
	const (
		osd, all       = "ceph:OSD_DOWN:osd.1", "OSD_DOWN OSD_HOST_DOWN PG_DEGRADED"
		replace, start = "^pxrun apply replace_osd --arg osd=1$", "^on pve2: systemctl start ceph-osd@1"
		refilling      = "active+undersized+degraded+remapped+backfilling"
	)
	for name, c := range map[string]struct {
		downOSD
		fix      string
		severity pve.Severity
		also     string
	}{
		"crashed":               {downOSD{state: "failed", checks: all + " RECENT_CRASH"}, replace, pve.Warning, ""},
		"missing at the boot":   {downOSD{state: "missing", checks: all}, replace, pve.Warning, ""},
		"stopped":               {downOSD{state: "inactive", checks: all}, start, pve.Warning, ""},
		"stopped, an old crash": {downOSD{state: "inactive", checks: all + " RECENT_CRASH"}, start, pve.Warning, "ceph:RECENT_CRASH"},
		"starting":              {downOSD{state: "activating", checks: all}, "^wait", pve.Warning, ""},
		"out, without a place":  {downOSD{state: "missing", checks: "PG_DEGRADED", out: true}, replace, pve.Warning, ""},
		"out, being restored":   {downOSD{"missing", "PG_DEGRADED", refilling, true, true}, replace, pve.Warning, ""},
		"out and restored":      {downOSD{"missing", "", "active+clean", true, true}, replace, pve.Info, ""},
		"its unit still counts": {downOSD{"failed", "", "active+clean", true, true}, replace, pve.Warning, ""},
		"out, and a pool is too wide": {
			downOSD{state: "missing", checks: "PG_DEGRADED", out: true, spare: true}, replace, pve.Info, "ceph:PG_DEGRADED",
		},
		"another OSD is behind": {
			downOSD{state: "failed", checks: all, pgs: "active+recovering+degraded"}, replace, pve.Warning, "ceph:PG_DEGRADED",
		},
	} {
		r := c.judge(t)
		var others []string
		for _, f := range shownFindings(r) {
			if f.Name != osd {
				others = append(others, f.Name)
				continue
			}
			assert.Regexp(t, c.fix, f.Remedy, name)
			assert.Regexp(t, "osd.1.*pve2.*ACME_S2", f.Saw, name)
			assert.Equal(t, c.severity, f.Severity, name)
		}
		assert.Len(t, shownFindings(r), len(others)+1, name)
		assert.Equal(t, c.also, strings.Join(others, " "), name)
		if c.also == "" {
			assert.Empty(t, shownFindings(r, osd), name)
		}
	}
}

func TestAcceptedSymptomsOfAnOutOSDStayAccepted(t *testing.T) {
	r := downOSD{state: "failed", checks: "PG_DEGRADED", out: true}.judge(t)
	for _, f := range shownFindings(r, "ceph:PG_DEGRADED", "units:pve2:ceph-osd-1.service") {
		assert.False(t, f.Counts(), f.Name)
	}
	assert.True(t, shownFindings(r, "ceph:PG_DEGRADED")[0].Counts())
}
